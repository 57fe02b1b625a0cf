//! Path validation (`coordination/node/1`).

use highwater_core::coordination::is_valid_path;

#[test]
fn paths_are_as_zookeeper_has_them() {
    let unicode = ["/ä", "/\u{a0}", "/\u{d7ff}", "/\u{f900}", "/\u{ffef}"];
    for path in ["/", "/a", "/a/b", "/...", "/.a", "/a.", "/a b"].into_iter().chain(unicode) {
        assert!(is_valid_path(path), "{path:?}");
    }
    for path in ["", "a", "//", "/a/", "/a//b", "/.", "/..", "/a/./b", "/a/../b", "/a/.."] {
        assert!(!is_valid_path(path), "{path:?}");
    }
    for char in "\0\u{1}\u{1f}\u{7f}\u{9f}\u{e000}\u{f8ff}\u{fff0}\u{ffff}\u{10000}".chars() {
        assert!(!is_valid_path(&format!("/a{char}b")), "{char:?}");
    }
}
