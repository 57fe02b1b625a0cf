use super::*;

const TEXT: &str = "a=é€\n\nb=𝄞\n";

#[test]
fn unicode_encodings_and_line_ends_give_the_same_text() {
    for line_end in ["\n", "\r\n", "\r"] {
        let plain = TEXT.replace('\n', line_end);
        let marked = format!("\u{feff}{plain}");
        let mut files: Vec<Vec<u8>> = vec![
            marked.chars().map(u32::from).flat_map(u32::to_le_bytes).collect(),
            marked.chars().map(u32::from).flat_map(u32::to_be_bytes).collect(),
        ];
        for text in [plain, marked] {
            files.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
            files.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
            files.push(text.into_bytes());
        }
        for file in files {
            assert_eq!(decode(&file).unwrap(), TEXT, "{file:x?}");
        }
    }
}

#[test]
fn legacy_line_leaves_utf8_lines_intact() {
    assert_eq!(decode(b"\xef\xbb\xbf# caf\xe9 \x80\r\ncaf\xc3\xa9").unwrap(), "# café €\ncafé");
}

#[test]
fn concatenated_files_lose_their_marks() {
    assert_eq!(decode("\u{feff}a\r\n\u{feff}b\r\n\u{1a}".as_bytes()).unwrap(), "a\nb\n");
    assert_eq!(decode(b"").unwrap(), "");
}

#[test]
fn binary_and_broken_files_are_refused_with_the_line() {
    for (bytes, expected) in [
        (&b"one\ntw\0o"[..], "binary data (a zero byte) in line 2"),
        (b"\xff\xfea\0\n\0\0\xd8a\0", "invalid UTF-16 in line 2"),
        (b"\xff\xfea\0b", "a truncated UTF-16 character in line 1"),
    ] {
        let error = decode(bytes).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidData);
        assert!(error.to_string().starts_with(expected), "{error}");
    }
}

#[test]
fn limit_is_exact_and_holds_for_endless_streams() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml");
    let size = path.metadata().unwrap().len();
    assert!(read(&path, size).unwrap().starts_with("[package]"));
    assert_eq!(read(&path, size - 1).unwrap_err().kind(), ErrorKind::FileTooLarge);
    let error = read_from(io::repeat(b'a'), 2048).unwrap_err();
    assert_eq!(error.to_string(), "at least 2049 bytes, larger than the limit of 2 KiB");
}
