//! What `web.js` calls: the parsers, codecs and random numbers behind the web APIs of apps.

use rand::Rng;
use rquickjs::convert::List;
use rquickjs::{Ctx, Function, Object, Result, TypedArray};
use url::{Url, form_urlencoded, quirks};

/// The functions, by the names that `web.js` uses.
pub(crate) fn natives<'js>(ctx: &Ctx<'js>) -> Result<Object<'js>> {
    let natives = Object::new(ctx.clone())?;
    natives.set("encode", Function::new(ctx.clone(), encode)?)?;
    natives.set("decode", Function::new(ctx.clone(), decode)?)?;
    natives.set("randomBytes", Function::new(ctx.clone(), random_bytes)?)?;
    natives.set("randomUUID", Function::new(ctx.clone(), random_uuid)?)?;
    natives.set("parseUrl", Function::new(ctx.clone(), parse_url)?)?;
    natives.set("changeUrl", Function::new(ctx.clone(), change_url)?)?;
    natives.set("parseQuery", Function::new(ctx.clone(), parse_query)?)?;
    natives.set("formatQuery", Function::new(ctx.clone(), format_query)?)?;
    Ok(natives)
}

fn encode(ctx: Ctx<'_>, text: String) -> Result<TypedArray<'_, u8>> {
    // A copy counts towards the context's memory.
    TypedArray::new_copy(ctx, text)
}

/// Decodes UTF-8. Returns the text, whether all bytes were valid, and how many at the end were left for the next chunk of a stream.
#[allow(unsafe_code, reason = "rquickjs has no safe way to read a typed array at once")]
fn decode(bytes: TypedArray<'_, u8>, is_stream: bool) -> List<(String, bool, usize)> {
    // SAFETY: no JavaScript runs while the slice lives, so nothing changes or frees its buffer.
    let bytes = unsafe { bytes.as_bytes() }.unwrap_or_default();
    let last = bytes.utf8_chunks().last().map_or(&[][..], |chunk| chunk.invalid());
    let is_cut = str::from_utf8(last).is_err_and(|error| error.error_len().is_none());
    let left = if is_stream && is_cut { last.len() } else { 0 };
    let whole = &bytes[..bytes.len() - left];
    List((String::from_utf8_lossy(whole).into_owned(), str::from_utf8(whole).is_ok(), left))
}

fn random_bytes(ctx: Ctx<'_>, count: u32) -> Result<TypedArray<'_, u8>> {
    let mut bytes = vec![0; count as usize];
    rand::rng().fill_bytes(&mut bytes);
    TypedArray::new_copy(ctx, bytes)
}

fn random_uuid() -> String {
    uuid::Builder::from_random_bytes(rand::random()).into_uuid().to_string()
}

/// The properties of a `URL`; `None`: the text or its base is no URL.
fn parse_url(ctx: Ctx<'_>, text: String, base: Option<String>) -> Result<Option<Object<'_>>> {
    let url = match base {
        Some(base) => Url::parse(&base).and_then(|base| base.join(&text)),
        None => Url::parse(&text),
    };
    url.ok().map(|url| properties(ctx, &url)).transpose()
}

/// The properties of the URL `href` after one was set; `None`: the value was invalid, which the standard says to ignore.
fn change_url(ctx: Ctx<'_>, href: String, property: String, value: String) -> Result<Option<Object<'_>>> {
    let Ok(mut url) = Url::parse(&href) else { return Ok(None) };
    let mut changed = Ok(());
    match property.as_str() {
        "protocol" => changed = quirks::set_protocol(&mut url, &value),
        "username" => changed = quirks::set_username(&mut url, &value),
        "password" => changed = quirks::set_password(&mut url, &value),
        "host" => changed = quirks::set_host(&mut url, &value),
        "hostname" => changed = quirks::set_hostname(&mut url, &value),
        "port" => changed = quirks::set_port(&mut url, &value),
        "pathname" => quirks::set_pathname(&mut url, &value),
        "search" => quirks::set_search(&mut url, &value),
        "hash" => quirks::set_hash(&mut url, &value),
        _ => changed = Err(()),
    }
    changed.ok().map(|()| properties(ctx, &url)).transpose()
}

fn properties<'js>(ctx: Ctx<'js>, url: &Url) -> Result<Object<'js>> {
    let object = Object::new(ctx)?;
    for (name, value) in [
        ("href", quirks::href(url)),
        ("origin", &quirks::origin(url)),
        ("protocol", quirks::protocol(url)),
        ("username", quirks::username(url)),
        ("password", quirks::password(url)),
        ("host", quirks::host(url)),
        ("hostname", quirks::hostname(url)),
        ("port", quirks::port(url)),
        ("pathname", quirks::pathname(url)),
        ("search", quirks::search(url)),
        ("hash", quirks::hash(url)),
    ] {
        object.set(name, value)?;
    }
    Ok(object)
}

/// A name and its value, an array of two in JavaScript.
type Pair = List<(String, String)>;

fn parse_query(query: String) -> Vec<Pair> {
    form_urlencoded::parse(query.as_bytes()).into_owned().map(List).collect()
}

fn format_query(pairs: Vec<Pair>) -> String {
    form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs.into_iter().map(|pair| pair.0))
        .finish()
}
