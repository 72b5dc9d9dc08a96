//! Finds the emoji that Slack names. Most of its names are GitHub's, and most others are Unicode's.

use std::collections::HashMap;
use std::sync::LazyLock;

use emojis::{Emoji, SkinTone};

/// Frequent names that are neither.
const OWN_NAMES: [(&str, &str); 12] = [
    ("simple_smile", "🙂"),
    ("hugging_face", "🤗"),
    ("robot_face", "🤖"),
    ("unicorn_face", "🦄"),
    ("lion_face", "🦁"),
    ("white_frowning_face", "☹️"),
    ("the_horns", "🤘"),
    ("spock-hand", "🖖"),
    ("i_love_you_hand_sign", "🤟"),
    ("face_palm", "🤦"),
    ("shopping_trolley", "🛒"),
    ("large_green_circle", "🟢"),
];

static BY_UNICODE_NAME: LazyLock<HashMap<String, &'static Emoji>> =
    LazyLock::new(|| emojis::iter().map(|emoji| (emoji.name().replace([' ', '-'], "_"), emoji)).collect());

/// Takes a name such as `+1` or `+1::skin-tone-3`. `None`: it is a workspace's own emoji, or unknown.
pub(crate) fn find(name: &str) -> Option<&'static str> {
    let (name, tone) = name.split_once("::skin-tone-").unwrap_or((name, ""));
    let emoji = untoned(name)?;
    let tone = match tone {
        "2" => SkinTone::Light,
        "3" => SkinTone::MediumLight,
        "4" => SkinTone::Medium,
        "5" => SkinTone::MediumDark,
        "6" => SkinTone::Dark,
        _ => SkinTone::Default,
    };
    Some(emoji.with_skin_tone(tone).unwrap_or(emoji).as_str())
}

fn untoned(name: &str) -> Option<&'static Emoji> {
    if let Some(country) = name.strip_prefix("flag-") {
        let indicator = |letter: u8| char::from_u32(u32::from('🇦') + u32::from(letter.checked_sub(b'a')?));
        return emojis::get(&country.bytes().map(indicator).collect::<Option<String>>()?);
    }
    let own = || OWN_NAMES.iter().find(|(own, _)| *own == name).and_then(|(_, emoji)| emojis::get(emoji));
    emojis::get_by_shortcode(name)
        .or_else(own)
        .or_else(|| BY_UNICODE_NAME.get(&name.replace('-', "_")).copied())
}
