//! The offer of `init` to schedule backups.

use anyhow::Result;
use roomkeeper_backup::Place;
use toml::Table;

use crate::cli::backups::place;
use crate::cli::input;
use crate::config::set;
use crate::prompt;

/// Asks for a place, if a person is at the terminal. `None`: they want no schedule.
pub(super) async fn ask_for_place() -> Result<Option<Place>> {
    let question = "Where should the nodes store a daily backup? Enter /FOLDER, s3://BUCKET/PREFIX, or nothing to decide later: ";
    while let Some(line) = prompt::ask(question).await? {
        match parse_answer(&line) {
            Ok(place) => return Ok(place),
            Err(why) => eprintln!("error: {why}"),
        }
    }
    Ok(None)
}

/// Refuses relative paths, so that "yes" or "no" does not become a folder.
fn parse_answer(line: &str) -> Result<Option<Place>, String> {
    if input::bare(line).is_empty() {
        return Ok(None);
    }
    match place(line)? {
        Place::Folder(folder) if folder.is_relative() => Err("a folder must begin with /".to_owned()),
        place => Ok(Some(place)),
    }
}

/// The place as the settings name it.
pub(super) fn absolute(place: Place) -> Result<Place> {
    Ok(match place {
        Place::Folder(folder) => Place::Folder(std::path::absolute(folder)?),
        bucket @ Place::S3 { .. } => bucket,
    })
}

/// Adds the schedule to a node's settings, and says what its service needs for it.
pub(super) fn schedule(settings: &mut Table, place: Option<Place>) -> Result<()> {
    let Some(place) = place.map(absolute).transpose()? else { return Ok(()) };
    let needs = match place {
        Place::Folder(_) => "",
        Place::S3 { .. } => {
            " Each node needs the AWS_… variables; under systemd, put them into /etc/roomkeeper/secret.env."
        }
    };
    set(settings, "backup.place", place.to_string().into())?;
    eprintln!("note: backups go to {place}.{needs} `roomkeeper status` shows whether they succeed.");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_is_a_place_or_nothing() {
        assert_eq!(parse_answer(" "), Ok(None));
        assert_eq!(parse_answer("/mnt/backups"), Ok(Some(Place::Folder("/mnt/backups".into()))));
        assert!(matches!(parse_answer("s3://bucket/chat"), Ok(Some(Place::S3 { .. }))));
        assert!(parse_answer("no").is_err() && parse_answer("https://bucket").is_err());
    }
}
