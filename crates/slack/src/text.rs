//! Translates Slack's markup into the Markdown of the chat. Signs that are text in Slack stay text.

use std::collections::HashMap;

use roomkeeper_types::Mentions;

use crate::emoji;
use crate::users::Users;

const FENCE: &str = "```";
const QUOTE: &str = "&gt;";
/// It quotes the rest of the message.
const LONG_QUOTE: &str = "&gt;&gt;&gt;";
/// Longest name of an emoji, and longest link or mention.
const EMOJI_BYTES_MAX: usize = 64;
const REFERENCE_BYTES_MAX: usize = 8 << 10;

/// What a text can refer to.
#[derive(Clone, Copy)]
pub(crate) struct Names<'a> {
    pub(crate) users: &'a Users,
    pub(crate) channels: &'a HashMap<String, String>,
}

/// A piece of a line.
enum Token {
    Text(char),
    /// Finished Markdown.
    Markup(String),
}

impl Token {
    fn as_char(&self) -> Option<char> {
        match self {
            Self::Text(character) => Some(*character),
            Self::Markup(_) => None,
        }
    }
}

/// The Markdown of a message, and all users whom it mentions, with repetitions.
pub(crate) fn translate(markup: &str, names: Names<'_>) -> (String, Mentions) {
    let mut translator = Translator { names, mentions: Mentions::default(), quotes_rest: false };
    let mut blocks = Vec::new();
    let mut rest = markup;
    while let Some((prose, after)) = rest.split_once(FENCE)
        && let Some((code, after)) = after.split_once(FENCE)
    {
        blocks.push(translator.prose(prose.trim_end()));
        blocks.push(format!("{FENCE}\n{}\n{FENCE}", code_text(code.trim_matches('\n'))));
        rest = after.trim_start();
    }
    blocks.push(translator.prose(rest));
    blocks.retain(|block| !block.is_empty());
    (blocks.join("\n"), translator.mentions)
}

/// Slack escapes only these three signs.
pub(crate) fn unescape(text: &str) -> String {
    text.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&")
}

/// A link, or only its label if the chat opens no such address.
pub(crate) fn link(label: &str, url: &str) -> String {
    if !url.starts_with("https://") && !url.starts_with("http://") {
        return literal(label);
    }
    let mut target = String::new();
    for character in url.chars() {
        match character {
            '(' | ')' | '<' | '>' | '\\' | '\0'..=' ' => {
                target.push_str(&format!("%{:02X}", u32::from(character)))
            }
            _ => target.push(character),
        }
    }
    if label == url {
        return format!("<{target}>");
    }
    // The chat has no escape for brackets.
    let label = label.replace('[', "(").replace(']', ")").replace(['\\', '\n'], " ");
    format!("[{}]({target})", literal(&label))
}

/// Markdown that shows this text.
pub(crate) fn literal(text: &str) -> String {
    render(&text.chars().map(Token::Text).collect::<Vec<_>>())
}

struct Translator<'a> {
    names: Names<'a>,
    mentions: Mentions,
    quotes_rest: bool,
}

impl Translator<'_> {
    fn prose(&mut self, text: &str) -> String {
        let mut lines = Vec::new();
        let mut was_quote = false;
        for line in text.lines() {
            self.quotes_rest |= line.starts_with(LONG_QUOTE);
            let quoted = line.strip_prefix(LONG_QUOTE).or_else(|| line.strip_prefix(QUOTE));
            let quoted = quoted.or(self.quotes_rest.then_some(line));
            // Markdown would continue the quote.
            if was_quote && quoted.is_none() && !line.is_empty() {
                lines.push(String::new());
            }
            was_quote = quoted.is_some();
            lines.push(match quoted {
                Some(quoted) => format!("> {}", self.line(quoted.trim_start())),
                None => self.line(line),
            });
        }
        lines.join("\n")
    }

    fn line(&mut self, line: &str) -> String {
        let mut tokens = Vec::new();
        let mut rest = line;
        while let Some(first) = rest.chars().next() {
            let follows_word =
                tokens.last().and_then(Token::as_char).is_some_and(|it| it.is_ascii_alphanumeric());
            let special = match first {
                '`' => enclosed(rest, '`', usize::MAX)
                    .map(|(code, after)| (Token::Markup(format!("`{}`", code_text(code))), after)),
                '<' => reference_at(rest)
                    .map(|(reference, after)| (Token::Markup(self.reference(reference)), after)),
                ':' if !follows_word => {
                    emoji_at(rest).map(|(emoji, after)| (Token::Markup(emoji.to_owned()), after))
                }
                '&' => [("&lt;", '<'), ("&gt;", '>'), ("&amp;", '&')]
                    .into_iter()
                    .find_map(|(entity, sign)| Some((Token::Text(sign), rest.strip_prefix(entity)?))),
                _ => None,
            };
            let (token, after) = special.unwrap_or((Token::Text(first), &rest[first.len_utf8()..]));
            tokens.push(token);
            rest = after;
        }
        pair_emphasis(&mut tokens);
        render(&tokens)
    }

    /// Takes what stands between `<` and `>`.
    fn reference(&mut self, reference: &str) -> String {
        let (target, label) = reference.split_once('|').unwrap_or((reference, ""));
        let label = Some(unescape(label)).filter(|label| !label.is_empty());
        if let Some(id) = target.strip_prefix('@') {
            let user = self.names.users.get(id);
            self.mentions.users.push(user.name.clone());
            return literal(&format!("@{}", user.shown));
        }
        if let Some(id) = target.strip_prefix('#') {
            let name = label.as_ref().or(self.names.channels.get(id));
            return literal(&format!("#{}", name.map_or("private-channel", String::as_str)));
        }
        match target.strip_prefix('!') {
            Some("here" | "channel" | "everyone") => {
                self.mentions.all = true;
                "@all".to_owned()
            }
            // A group of users, or a date.
            Some(command) => literal(label.as_deref().unwrap_or(command)),
            None => {
                let url = unescape(target);
                link(label.as_ref().unwrap_or(&url), &url)
            }
        }
    }
}

/// The text between the first character, which is ASCII, and the next `end`; and the text after that.
fn enclosed(text: &str, end: char, bytes_max: usize) -> Option<(&str, &str)> {
    let text = &text[1..];
    let length = text[..text.floor_char_boundary(bytes_max)].find(end).filter(|length| *length > 0)?;
    Some((&text[..length], &text[length + 1..]))
}

fn reference_at(text: &str) -> Option<(&str, &str)> {
    enclosed(text, '>', REFERENCE_BYTES_MAX).filter(|(reference, _)| !reference.starts_with(' '))
}

fn emoji_at(text: &str) -> Option<(&'static str, &str)> {
    let (name, after) = enclosed(text, ':', EMOJI_BYTES_MAX)?;
    match after.starts_with(":skin-tone-").then(|| enclosed(after, ':', EMOJI_BYTES_MAX)).flatten() {
        Some((tone, after)) => Some((emoji::find(&format!("{name}::{tone}"))?, after)),
        None => Some((emoji::find(name)?, after)),
    }
}

/// Slack marks addresses inside code too.
fn code_text(code: &str) -> String {
    let mut text = String::new();
    let mut rest = code;
    while let Some(start) = rest.find('<')
        && let Some((reference, after)) = reference_at(&rest[start..])
    {
        text.push_str(&rest[..start]);
        text.push_str(reference.split_once('|').map_or(reference, |(_, label)| label));
        rest = after;
    }
    unescape(&(text + rest))
}

/// The characters around a token. The edges of the line count as spaces, and markup as `None`.
fn neighbours(tokens: &[Token], at: usize) -> (Option<char>, Option<char>) {
    let character = |at: Option<usize>| at.and_then(|at| tokens.get(at)).map_or(Some(' '), Token::as_char);
    (character(at.checked_sub(1)), character(Some(at + 1)))
}

/// Turns pairs of `*`, `_` and `~` around words into Markdown.
fn pair_emphasis(tokens: &mut [Token]) {
    let mut open: Vec<(char, usize)> = Vec::new();
    for at in 0..tokens.len() {
        let Some(sign @ ('*' | '_' | '~')) = tokens[at].as_char() else { continue };
        let (before, after) = neighbours(tokens, at);
        let is_inside = |side: Option<char>| side.is_none_or(|it| !it.is_whitespace() && it != sign);
        let is_outside =
            |side: Option<char>| side.is_none_or(|it| !it.is_alphanumeric() && it != sign && it != '\\');
        match open.iter().position(|(opened, _)| *opened == sign) {
            Some(depth) if is_inside(before) && is_outside(after) => {
                let markup = match sign {
                    '*' => "**",
                    '~' => "~~",
                    _ => "_",
                };
                tokens[open[depth].1] = Token::Markup(markup.to_owned());
                tokens[at] = Token::Markup(markup.to_owned());
                open.truncate(depth);
            }
            None if is_outside(before) && is_inside(after) => open.push((sign, at)),
            Some(_) | None => {}
        }
    }
}

/// Escapes only the signs that the chat might read as Markdown, so that other readers and the search see few backslashes.
fn render(tokens: &[Token]) -> String {
    let mut text = String::new();
    for (at, token) in tokens.iter().enumerate() {
        let character = match token {
            Token::Text(character) => *character,
            Token::Markup(markup) => {
                text.push_str(markup);
                continue;
            }
        };
        let (before, after) = neighbours(tokens, at);
        let is_between =
            |is_kind: fn(char) -> bool| before.is_some_and(is_kind) && after.is_some_and(is_kind);
        let is_inert = || is_between(char::is_alphanumeric) || is_between(char::is_whitespace);
        let needs_escape = match character {
            '*' => !is_inert(),
            '_' => !is_inert() && after != Some('('),
            '~' => before == Some('~') || after == Some('~'),
            '`' => true,
            ']' => after == Some('('),
            _ => false,
        };
        text.extend(needs_escape.then_some('\\'));
        text.push(character);
    }
    text
}
