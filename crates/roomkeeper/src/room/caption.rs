//! The text of `roomkeeper room publish --file`.

use std::io::{self, BufRead};

use anyhow::{Context, Result, ensure};
use roomkeeper_platform::text::{Lines, trim};
use tokio::task::spawn_blocking;

/// No cluster accepts a longer message.
const BYTES_MAX: usize = 4 << 20;

/// The text argument, or all of standard input if that is `-`. Without one, standard input is left to the script around the command.
pub(super) async fn read_caption(argument: Option<String>, is_json: bool) -> Result<String> {
    match argument {
        None => Ok(no_caption(is_json).to_owned()),
        Some(text) if text == "-" => {
            let caption = spawn_blocking(move || caption_in(io::stdin().lock(), is_json)).await?;
            caption.context("cannot read standard input")
        }
        Some(text) => Ok(text),
    }
}

fn caption_in(input: impl BufRead, is_json: bool) -> Result<String> {
    let mut caption = String::new();
    for line in Lines::new(input) {
        caption.push_str(&line?.into_text()?);
        ensure!(caption.len() <= BYTES_MAX, "a message has at most {} MiB", BYTES_MAX >> 20);
        caption.push('\n');
    }
    caption.pop();
    Ok(if trim(&caption).is_empty() { no_caption(is_json).to_owned() } else { caption })
}

fn no_caption(is_json: bool) -> &'static str {
    if is_json { "{}" } else { "" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_lines_are_one_caption_and_blank_input_is_none() {
        for (input, is_json, caption) in
            [("a\r\n\nb\n", false, "a\n\nb"), ("", false, ""), ("[\n1]", true, "[\n1]"), ("\n", true, "{}")]
        {
            assert_eq!(caption_in(input.as_bytes(), is_json).unwrap(), caption, "{input:?}");
        }
    }
}
