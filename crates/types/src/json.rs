//! JSON as different languages write it: one value has many texts.

use serde_json::Value;

/// Whether two texts are the same JSON value: they differ at most in blanks, the order of keys, escapes, and the spelling of numbers.
/// Numbers are compared exactly, not as doubles. A text that is not JSON is equal only to itself. Takes linear time.
#[must_use]
pub fn is_same_value(one: &[u8], other: &[u8]) -> bool {
    one == other || exact_value(one).is_some_and(|one| Some(one) == exact_value(other))
}

/// Bytes that are equal exactly for texts with [the same value](is_same_value). Rooms store hashes of them: never change them.
#[must_use]
pub fn canonical_form(text: &[u8]) -> Vec<u8> {
    let Some(mut value) = exact_value(text) else { return text.to_vec() };
    // Another crate may enable the feature `preserve_order`.
    value.sort_all_objects();
    value.to_string().into_bytes()
}

/// Reads JSON with each number as a text, which serde does not round. A first letter tells the two apart: `n…` and `t…`.
fn exact_value(text: &[u8]) -> Option<Value> {
    let (mut out, mut rest) = (Vec::with_capacity(text.len()), text);
    while let Some(&byte) = rest.first() {
        let len = match byte {
            b'"' => {
                let mut len = 1;
                while *rest.get(len)? != b'"' {
                    len += if rest[len] == b'\\' { 2 } else { 1 };
                }
                out.extend(b"\"t".iter().chain(&rest[1..=len]));
                len + 1
            }
            b'-' | b'0'..=b'9' => {
                let len = rest.iter().take_while(|byte| b"0123456789+-.eE".contains(byte)).count();
                let Decimal { is_negative, digits, exponent } =
                    Decimal::read(str::from_utf8(&rest[..len]).ok()?)?;
                out.extend(format!("\"n{}{digits}e{exponent}\"", if is_negative { "-" } else { "" }).bytes());
                len
            }
            _ => {
                out.push(byte);
                1
            }
        };
        rest = &rest[len..];
    }
    serde_json::from_slice(&out).ok()
}

/// The value of a number such as `2.0` or `1.5e3`, if that is whole and fits.
#[must_use]
pub fn whole_number(text: &str) -> Option<u64> {
    let Decimal { is_negative: false, digits, exponent } = Decimal::read(text)? else { return None };
    if digits.is_empty() {
        return Some(0);
    }
    digits.parse::<u64>().ok()?.checked_mul(10_u64.checked_pow(exponent.try_into().ok()?)?)
}

/// A number as digits × 10^exponent, without zeros at either end of the digits. Zero has no digits and no sign.
#[derive(Default)]
struct Decimal {
    is_negative: bool,
    digits: String,
    exponent: i64,
}

impl Decimal {
    fn read(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let unsigned = mantissa.strip_prefix('-');
        let (whole, fraction) =
            unsigned.unwrap_or(mantissa).split_once('.').unwrap_or((unsigned.unwrap_or(mantissa), "0"));
        let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        let exponent = exponent.parse::<i64>().ok().filter(|_| is_digits(whole) && is_digits(fraction))?;
        let all = format!("{whole}{fraction}");
        let significant = all.trim_end_matches('0');
        if significant.is_empty() {
            return Some(Self::default());
        }
        let shift = i64::try_from(significant.len()).ok()? - i64::try_from(whole.len()).ok()?;
        let digits = significant.trim_start_matches('0').to_owned();
        Some(Self { is_negative: unsigned.is_some(), digits, exponent: exponent.checked_sub(shift)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_value_are_the_same() {
        for (one, other, is_same) in [
            (r#"{"a":1,"b":[true,null]}"#, "{ \"b\": [ true, null ],\n \"\\u0061\": 1.0 }", true),
            (r#""é/😀""#, r#""\u00e9\/\ud83d\ude00""#, true),
            ("[1500,0.05,0]", "[1.5E+3,5e-2,-0.0]", true),
            ("9007199254740993", "9007199254740992", false),
            ("0.1", "0.10000000000000000001", false),
            ("1", "-1", false),
            ("1", r#""1""#, false),
            ("1", r#""n1e0""#, false),
            (r#""\"1.0""#, r#""\"1""#, false),
            ("true", "false", false),
            ("[1,2]", "[2,1]", false),
            ("[1]", "[1,1]", false),
            (r#"{"a":1}"#, r#"{"a":1,"b":null}"#, false),
            ("{}", "[]", false),
            ("{", "{ ", false),
        ] {
            assert_eq!(is_same_value(one.as_bytes(), other.as_bytes()), is_same, "{one} and {other}");
            assert_eq!(is_same_value(other.as_bytes(), one.as_bytes()), is_same, "{other} and {one}");
            assert_eq!(canonical_form(one.as_bytes()) == canonical_form(other.as_bytes()), is_same, "{one}");
        }
    }

    #[test]
    fn canonical_form_never_changes() {
        let form = canonical_form(br#"{"b": "\u00e9\u000a", "a": [-1.50, null]}"#);
        assert_eq!(str::from_utf8(&form).unwrap(), r#"{"ta":["n-15e-1",null],"tb":"té\n"}"#);
    }

    #[test]
    fn whole_numbers_are_read_exactly() {
        for (text, whole) in
            [("2.0", 2), ("2e0", 2), ("1.79595E+12", 1_795_950_000_000), ("200e-2", 2), ("-0.0", 0)]
        {
            assert_eq!(whole_number(text), Some(whole), "{text}");
        }
        assert_eq!(whole_number("9007199254740993.0"), Some(9_007_199_254_740_993));
        for text in [
            "1.5",
            "2.000000000000000000001",
            "-2.0",
            "1e20",
            "1e99999999999999999999",
            "2.",
            ".0",
            "e",
            "",
            "x",
        ] {
            assert_eq!(whole_number(text), None, "{text}");
        }
    }
}
