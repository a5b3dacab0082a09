//! The curves as an SVG image: a row for each figure, and a column for each axis.
//!
//! The panels of a row share a scale that begins at zero, so a flat cost looks flat. Points are evenly spaced, and labelled with their size
//! and value. The image has no background, and its colours are readable on white and on black.

const TEXT: &str = "#767676";
const LINE: &str = "#2f81f7";
const PANEL_WIDTH: usize = 150;
const ROW_HEIGHT: usize = 150;
/// Room beside the outer points of a panel, for their labels.
const MARGIN: usize = 24;
/// From the top of a row to its zero line.
const ZERO: usize = 106;
/// From the zero line to the highest value of a row.
const RANGE: f64 = 66.0;

/// One figure against all axes.
pub(super) struct Row {
    /// The figure with its unit.
    pub(super) title: &'static str,
    pub(super) curves: Vec<Curve>,
}

/// One figure against one axis.
pub(super) struct Curve {
    pub(super) axis: &'static str,
    /// Sizes and values.
    pub(super) points: Vec<(usize, f64)>,
}

/// The image.
pub(super) fn draw(rows: &[Row]) -> String {
    let width = PANEL_WIDTH * rows.iter().map(|row| row.curves.len()).max().unwrap_or(0);
    let height = ROW_HEIGHT * rows.len();
    let mut lines = vec![
        format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" font-family="sans-serif" font-size="11" text-anchor="middle" fill="{TEXT}">"#
        ),
        "<title>What Pointsman costs as its setup grows</title>".to_owned(),
    ];
    for (number, row) in rows.iter().enumerate() {
        let (top, title) = (number * ROW_HEIGHT, row.title);
        let y = top + 16;
        lines.push(format!(
            r#"<text x="8" y="{y}" text-anchor="start" font-size="13" font-weight="bold">{title}</text>"#
        ));
        let highest =
            row.curves.iter().flat_map(|curve| &curve.points).map(|point| point.1).fold(0.0, f64::max);
        let scale = if highest > 0.0 { RANGE / highest } else { 0.0 };
        for (column, curve) in row.curves.iter().enumerate() {
            lines.extend(panel(curve, column * PANEL_WIDTH, top + ZERO, scale));
        }
    }
    lines.join("\n") + "\n</svg>\n"
}

/// The elements of one curve. `scale`: pixels for each unit of its values.
fn panel(curve: &Curve, left: usize, zero: usize, scale: f64) -> Vec<String> {
    let text = |x: usize, y: f64, words: &str| format!(r#"<text x="{x}" y="{y:.0}">{words}</text>"#);
    let (base, step) =
        (zero as f64, (PANEL_WIDTH - 2 * MARGIN) / curve.points.len().saturating_sub(1).max(1));
    let mut lines = vec![
        format!(r#"<path d="M{} {zero}h{}" stroke="{TEXT}"/>"#, left + 8, PANEL_WIDTH - 16),
        text(left + PANEL_WIDTH / 2, base + 29.0, curve.axis),
    ];
    let mut corners = Vec::new();
    for (number, (size, value)) in curve.points.iter().enumerate() {
        let (x, y) = (left + MARGIN + number * step, base - value * scale);
        corners.push(format!("{x},{y:.1}"));
        lines.push(format!(r#"<circle cx="{x}" cy="{y:.1}" r="3" fill="{LINE}"/>"#));
        lines.push(text(x, y - 8.0, &value_label(*value)));
        lines.push(text(x, base + 14.0, &size_label(*size)));
    }
    let corners = corners.join(" ");
    lines.push(format!(r#"<polyline points="{corners}" fill="none" stroke="{LINE}" stroke-width="2"/>"#));
    lines
}

fn value_label(value: f64) -> String {
    if value < 10.0 { format!("{value:.1}") } else { format!("{value:.0}") }
}

fn size_label(size: usize) -> String {
    if size < 1_000 { size.to_string() } else { format!("{}k", (size / 100) as f64 / 10.0) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(curves: &[&[(usize, f64)]]) -> Row {
        let curves = curves.iter().map(|points| Curve { axis: "chains", points: points.to_vec() });
        Row { title: "resident MiB", curves: curves.collect() }
    }

    /// The corners of each curve.
    fn corners(image: &str) -> Vec<&str> {
        image.lines().filter_map(|line| line.strip_prefix("<polyline points=\"")?.split('"').next()).collect()
    }

    #[test]
    fn the_curves_of_a_row_share_a_scale_that_begins_at_zero() {
        let rows = [row(&[&[(1, 5.0), (20, 5.0)], &[(1, 0.0), (5, 5.0), (20, 10.0)]]), row(&[&[(1, 0.5)]])];

        let image = draw(&rows);

        assert_eq!(corners(&image), ["24,73.0 126,73.0", "174,106.0 225,73.0 276,40.0", "24,190.0"]);
        assert!(image.contains(r#"viewBox="0 0 300 300""#) && image.ends_with("</svg>\n"), "{image}");
    }

    #[test]
    fn every_point_has_its_size_and_its_value() {
        let image = draw(&[row(&[&[(100, 7.46), (9_600, 18.2), (60_000, 133.2)]])]);

        for label in ["resident MiB", "chains", "100", "7.5", "9.6k", "18", "60k", "133"] {
            assert!(image.contains(&format!(">{label}</text>")), "no {label} in {image}");
        }
    }

    #[test]
    fn zeros_and_missing_points_can_be_drawn() {
        assert_eq!(corners(&draw(&[row(&[&[(1, 0.0), (20, 0.0)], &[]])])), ["24,106.0 126,106.0", ""]);
    }
}
