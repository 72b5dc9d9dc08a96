//! Bar charts in SVG, side by side. Each bar is labelled with its value, so no chart needs a scale.

use crate::table::format_number;

const PANEL_WIDTH: f64 = 300.0;
const MARGIN: f64 = 15.0;
const BASELINE: f64 = 150.0;
const BAR_HEIGHT_MAX: f64 = 100.0;

/// One figure at each size.
pub(super) struct Panel {
    pub(super) title: &'static str,
    pub(super) values: Vec<f64>,
}

/// `unit` names what `sizes` count.
pub(super) fn render(unit: &str, sizes: &[usize], panels: &[Panel], source: &str) -> String {
    let width = PANEL_WIDTH * panels.len() as f64;
    let mut lines = vec![
        format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="230" viewBox="0 0 {width} 230" font-family="sans-serif" font-size="13" text-anchor="middle">"#
        ),
        format!("<title>Cost by the number of {unit}</title>"),
        r#"<rect width="100%" height="100%" fill="white"/>"#.to_owned(),
    ];
    for (index, Panel { title, values }) in panels.iter().enumerate() {
        let left = PANEL_WIDTH * index as f64;
        let middle = left + PANEL_WIDTH / 2.0;
        lines.push(format!(r#"<text x="{middle}" y="20" font-weight="bold">{title}</text>"#));
        lines.push(text(middle, BASELINE + 38.0, unit));
        let step = (PANEL_WIDTH - 2.0 * MARGIN) / sizes.len() as f64;
        let highest = values.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
        for (place, (&size, &value)) in sizes.iter().zip(values).enumerate() {
            let x = left + MARGIN + step * (place as f64 + 0.5);
            let height = BAR_HEIGHT_MAX * value / highest;
            let (edge, top) = (x - 20.0, BASELINE - height);
            lines.push(format!(
                r#"<rect x="{edge:.0}" y="{top:.1}" width="40" height="{height:.1}" fill="steelblue"/>"#
            ));
            lines.push(text(x, top - 5.0, &format_number(value)));
            lines.push(text(x, BASELINE + 18.0, &format_size(size)));
        }
    }
    let source = source.replace('&', "&amp;").replace('<', "&lt;");
    lines.push(format!(r#"<text x="{MARGIN}" y="215" font-size="10" text-anchor="start">{source}</text>"#));
    lines.join("\n") + "\n</svg>\n"
}

fn text(x: f64, y: f64, text: &str) -> String {
    format!(r#"<text x="{x:.0}" y="{y:.0}">{text}</text>"#)
}

fn format_size(size: usize) -> String {
    if size < 1_000 { size.to_string() } else { format_number(size as f64) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_start_at_zero_and_show_their_values() {
        let panels = [Panel { title: "CPU", values: vec![12.5, 50.0] }];
        let svg = render("rooms", &[10, 100_000], &panels, "R&D");
        assert!(svg.contains(">R&amp;D<"), "{svg}");
        for part in [r#"height="25.0""#, r#"height="100.0""#, ">12.5<", ">50.0<", ">10<", ">100,000<"] {
            assert!(svg.contains(part), "{part} in {svg}");
        }
    }
}
