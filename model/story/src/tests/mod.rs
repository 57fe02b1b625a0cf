//! Tests the renderers on sample stories and on arbitrary malformed ones.

mod html;
mod messages;
mod odd;
mod samples;
mod svg;
mod telling;
mod text;

use crate::explain::Explanation;
use crate::layout::Frame;
use crate::text::TextStyle;

#[test]
fn quoted_log_keeps_its_lines_in_every_rendering() {
    let story = samples::figure_8();
    let found = Some("n1 exited. Its last lines:\n  | one\n  | <two>".to_owned());
    let explanation = Explanation { found, ..Explanation::default() };
    let transcript = crate::text::render_explained(&story, &explanation, &TextStyle::default());
    let page = crate::html::render_explained(&story, &explanation);
    let picture = crate::svg::render_explained(&story, &explanation, &Frame::default());
    for (rendering, lines) in [
        (&transcript, "lines:\n                | one\n                | <two>\n"),
        (&page, "lines:<br>  | one<br>  | &lt;two&gt;</p>"),
        (&picture, ">| one<"),
    ] {
        assert!(rendering.contains(lines) && !rendering.contains('⏎'), "no {lines:?} in {rendering}");
    }
}

/// Asserts that a rendering has no external references. Only namespace names may look like URLs.
fn assert_self_contained(rendering: &str) {
    let rendering = rendering.replace("xmlns=\"http://www.w3.org/2000/svg\"", "");
    for needle in ["http:", "https:", "//cdn", "@import", "url(", "src=", "<link", "xlink"] {
        assert!(!rendering.contains(needle), "a rendering refers to the outside: {needle}");
    }
}
