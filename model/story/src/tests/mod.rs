//! Tests the renderers on sample stories and on arbitrary malformed ones.

mod html;
mod messages;
mod odd;
mod samples;
mod svg;
mod telling;
mod text;

/// Asserts that a rendering has no external references. Only namespace names may look like URLs.
fn assert_self_contained(rendering: &str) {
    let rendering = rendering.replace("xmlns=\"http://www.w3.org/2000/svg\"", "");
    for needle in ["http:", "https:", "//cdn", "@import", "url(", "src=", "<link", "xlink"] {
        assert!(!rendering.contains(needle), "a rendering refers to the outside: {needle}");
    }
}
