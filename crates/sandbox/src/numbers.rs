//! JSON numbers that JavaScript would change.

/// The first number in a JSON text that JavaScript reads as another one: a whole number too long for a double, or one that is
/// infinite there.
pub(crate) fn first_inexact(json: &[u8]) -> Option<&str> {
    let mut at = 0;
    while let Some(&byte) = json.get(at) {
        let start = at;
        at += 1;
        match byte {
            b'"' => {
                while let Some(&byte) = json.get(at) {
                    at += if byte == b'\\' { 2 } else { 1 };
                    if byte == b'"' {
                        break;
                    }
                }
            }
            b'-' | b'0'..=b'9' => {
                while json
                    .get(at)
                    .is_some_and(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-'))
                {
                    at += 1;
                }
                let number = str::from_utf8(&json[start..at]).unwrap_or_default();
                if !is_exact(number) {
                    return Some(number);
                }
            }
            _ => {}
        }
    }
    None
}

fn is_exact(number: &str) -> bool {
    // Doubles hold every whole number of 15 digits.
    if number.len() <= 15 && !number.contains(['e', 'E']) {
        return true;
    }
    let Ok(double) = number.parse::<f64>() else { return true };
    let is_whole = !number.contains(['.', 'e', 'E']);
    double.is_finite() && (!is_whole || format!("{double:.0}") == number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_that_javascript_changes_are_found() {
        let exact = [
            r#"{"a": 9007199254740992, "b": [-0.1, 1e300, 0.30000000000000004], "c": 12}"#,
            r#"{"12345678901234567890": "12345678901234567890 \" 12345678901234567890"}"#,
            "18014398509481984",
            "",
        ];
        for json in exact {
            assert_eq!(first_inexact(json.as_bytes()), None, "{json}");
        }
        for (json, number) in [
            ("9007199254740993", "9007199254740993"),
            (r#"["\\", -12345678901234567890]"#, "-12345678901234567890"),
            (r#"{"a": 1e400}"#, "1e400"),
        ] {
            assert_eq!(first_inexact(json.as_bytes()), Some(number), "{json}");
        }
    }
}
