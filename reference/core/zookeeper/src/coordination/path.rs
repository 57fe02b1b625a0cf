//! Node paths.

/// Whether this is a valid node path (`coordination/node/1`). It must be absolute, with no empty, `.` or `..`
/// component, no control or private-use character, and none from U+FFF0 up.
pub fn is_valid_path(path: &str) -> bool {
    if path == "/" {
        return true;
    }
    let Some(names) = path.strip_prefix('/') else { return false };
    // Fast path: nearly all paths are printable ASCII.
    let is_plain = path.bytes().all(|byte| (0x20..0x7f).contains(&byte));
    let is_allowed = |c: char| !matches!(c, '\0'..='\u{1f}' | '\u{7f}'..='\u{9f}' | '\u{e000}'..='\u{f8ff}' | '\u{fff0}'..='\u{10ffff}');
    (is_plain || names.chars().all(is_allowed))
        && names.split('/').all(|name| !matches!(name, "" | "." | ".."))
}

/// Splits a path into parent and name. The parent of a top-level node is the empty path, which means the
/// root, like `/`.
pub(super) fn split(path: &str) -> Option<(&str, &str)> {
    path.rsplit_once('/')
}

/// Whether this is one of the nodes that always exist.
pub(super) fn is_special(path: &str) -> bool {
    matches!(path, "/" | "/zookeeper" | "/zookeeper/quota" | "/zookeeper/config")
}
