//! Draws trade-off curves as SVG.

use std::fmt::Write as _;

const WIDTH: f64 = 640.0;
const HEIGHT: f64 = 400.0;
const MARGIN: f64 = 60.0;

/// A curve of a plot.
pub(in crate::eval) struct PlotCurve {
    pub(in crate::eval) name: &'static str,
    pub(in crate::eval) color: &'static str,
    /// The points: a position on the axis from 0 to 1, and the loss.
    pub(in crate::eval) points: Vec<(f64, f64)>,
}

/// Returns a plot of lost NDCG. `axis` names the setting on the axis, and `ends` has the labels of its two ends.
pub(in crate::eval) fn curves_to_svg(axis: &str, ends: [&str; 2], curves: &[PlotCurve]) -> String {
    let losses = curves.iter().flat_map(|curve| curve.points.iter().map(|(_, loss)| *loss));
    let most = losses.fold(0.05, f64::max);
    let mut text = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {HEIGHT}\" \
         font-family=\"sans-serif\" font-size=\"12\">\n<rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n"
    );
    draw_axes(&mut text, axis, ends, most);
    for (at, curve) in (0_u8..).zip(curves) {
        let PlotCurve { name, color, points } = curve;
        let place = |&(at, loss): &(f64, f64)| {
            format!("{:.1},{:.1}", position_to_x(at), loss_to_y(loss, most))
        };
        let line = points.iter().map(place).collect::<Vec<_>>().join(" ");
        let down = MARGIN + 18.0 * f64::from(at);
        let _ = writeln!(
            text,
            "<polyline points=\"{line}\" fill=\"none\" stroke=\"{color}\" stroke-width=\"2\"/>\n\
             <text x=\"{}\" y=\"{down}\" fill=\"{color}\">{name}</text>",
            MARGIN + 12.0
        );
    }
    text.push_str("</svg>\n");
    text
}

fn position_to_x(place: f64) -> f64 {
    MARGIN + place * (WIDTH - 2.0 * MARGIN)
}

fn loss_to_y(loss: f64, most: f64) -> f64 {
    HEIGHT - MARGIN - loss.max(0.0) / most * (HEIGHT - 2.0 * MARGIN)
}

fn draw_axes(text: &mut String, axis: &str, [least, greatest]: [&str; 2], most: f64) {
    let left = position_to_x(0.0);
    let right = position_to_x(1.0);
    let bottom = loss_to_y(0.0, most);
    let top = loss_to_y(most, most);
    let _ = writeln!(
        text,
        "<path d=\"M{left} {top}V{bottom}H{right}\" fill=\"none\" stroke=\"black\"/>\n\
         <text x=\"{left}\" y=\"{}\">loss of NDCG@20 by {axis}, at most {:.1} %</text>\n\
         <text x=\"{left}\" y=\"{}\">{least}</text><text x=\"{right}\" y=\"{}\">{greatest}</text>",
        top - 12.0,
        100.0 * most,
        bottom + 18.0,
        bottom + 18.0
    );
}
