//! Estimates the width of text without access to its font.
//!
//! Estimates err on the wide side, since text that is narrower than its box does no harm. They are based on
//! DejaVu Sans, the widest of the common fonts.

/// The number of terminal columns that `text` occupies.
pub(super) fn columns(text: &str) -> usize {
    text.chars().map(|character| if is_wide(character) { 2 } else { usize::from(!is_mark(character)) }).sum()
}

/// The font attributes that affect layout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Font {
    /// Size in pixels.
    pub size: i32,
    /// Whether it is monospaced.
    pub mono: bool,
    /// Whether it is bold, and therefore wider.
    pub bold: bool,
}

impl Font {
    /// The line height in pixels.
    pub(super) const fn line(self) -> i32 {
        self.size + 4
    }

    /// The width of `text` in pixels, rounded up.
    pub(super) fn width(self, text: &str) -> i32 {
        let thousandths: i64 = text.chars().map(|character| i64::from(self.advance(character))).sum();
        let pixels = (thousandths * i64::from(self.size) + 999) / 1000;
        i32::try_from(pixels).unwrap_or(i32::MAX / 4)
    }

    /// The advance width of a character, in thousandths of the font size.
    fn advance(self, character: char) -> i32 {
        if is_mark(character) {
            return 0;
        }
        if is_wide(character) {
            return 1300;
        }
        if self.mono {
            return 610;
        }
        let plain = match character {
            ' '..='~' => ADVANCES[character as usize - 0x20],
            '·' | '\u{a0}' => 318,
            '—' | '…' => 1000,
            '\u{fffd}' => 1060,
            _ => 850,
        };
        if self.bold { plain * 114 / 100 } else { plain }
    }

    /// Wraps `text` into at most `lines_max` lines of at most `width` pixels. Overflow is replaced with `…`.
    pub(super) fn wrap(self, text: &str, width: i32, lines_max: usize) -> Vec<String> {
        let mut lines: Vec<String> = Vec::new();
        let mut line = String::new();
        let mut used = 0;
        let blank = self.width(" ");
        for word in text.split(' ').filter(|word| !word.is_empty()) {
            let mut word = word;
            loop {
                let wide = self.width(word);
                let gap = if line.is_empty() { 0 } else { blank };
                if used + gap + wide <= width {
                    if gap > 0 {
                        line.push(' ');
                    }
                    line.push_str(word);
                    used += gap + wide;
                    break;
                }
                if line.is_empty() {
                    // Split a word that is wider than the line, if possible between the parts of a name.
                    let most = self.fitting(word, width).max(word.chars().next().map_or(0, char::len_utf8));
                    let cut =
                        word[..most].rfind(['_', '/']).filter(|at| 2 * at >= most).map_or(most, |at| at + 1);
                    lines.push(word[..cut].to_string());
                    word = &word[cut..];
                    if word.is_empty() {
                        break;
                    }
                } else {
                    lines.push(std::mem::take(&mut line));
                    used = 0;
                }
                if lines.len() > lines_max {
                    return self.shorten(lines, width, lines_max);
                }
            }
        }
        if !line.is_empty() {
            lines.push(line);
        }
        self.shorten(lines, width, lines_max)
    }

    fn shorten(self, mut lines: Vec<String>, width: i32, lines_max: usize) -> Vec<String> {
        if lines.len() > lines_max {
            lines.truncate(lines_max);
            if let Some(last) = lines.last_mut() {
                let room = (width - self.width("…")).max(0);
                let cut = self.fitting(last, room);
                last.truncate(cut);
                last.push('…');
            }
        }
        lines
    }

    /// The length in bytes of the longest prefix of `text` that fits in `width`.
    fn fitting(self, text: &str, width: i32) -> usize {
        let room = i64::from(width) * 1000 / i64::from(self.size.max(1));
        let mut used = 0;
        for (at, character) in text.char_indices() {
            used += i64::from(self.advance(character));
            if used > room {
                return at;
            }
        }
        text.len()
    }
}

/// Advance widths of the printable ASCII characters, starting at space, in thousandths of the font size.
#[rustfmt::skip]
const ADVANCES: [i32; 95] = [
    318, 401, 460, 838, 636, 950, 780, 275, 390, 390, 500, 838, 318, 361, 318, 337, 636, 636, 636,
    636, 636, 636, 636, 636, 636, 636, 337, 337, 838, 838, 838, 531, 1000, 684, 686, 698, 770, 632,
    575, 775, 752, 295, 295, 656, 557, 863, 748, 787, 603, 787, 695, 635, 611, 732, 684, 989, 685,
    611, 685, 390, 337, 390, 838, 500, 500, 613, 635, 550, 635, 615, 352, 635, 634, 278, 278, 579,
    278, 974, 634, 612, 635, 635, 411, 521, 392, 634, 592, 818, 592, 592, 525, 636, 337, 636, 838,
];

/// Whether this is an East Asian wide character or an emoji, judged by Unicode block.
fn is_wide(character: char) -> bool {
    matches!(character,
        '\u{1100}'..='\u{115f}' | '\u{2e80}'..='\u{a4cf}' | '\u{ac00}'..='\u{d7a3}' | '\u{f900}'..='\u{faff}'
        | '\u{fe30}'..='\u{fe6f}' | '\u{ff00}'..='\u{ff60}' | '\u{1f000}'..='\u{1faff}' | '\u{20000}'..='\u{3fffd}')
}

/// Whether this is a combining or zero-width character.
fn is_mark(character: char) -> bool {
    matches!(character, '\u{300}'..='\u{36f}' | '\u{200b}'..='\u{200d}' | '\u{fe00}'..='\u{fe0f}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_name_is_split_between_its_parts() {
        let font = Font { size: 10, mono: false, bold: false };
        assert_eq!(font.wrap("CONCURRENT_TRANSACTIONS", 100, 4), ["CONCURRENT_", "TRANSACTIONS"]);
        assert_eq!(font.wrap("a/0123456789", 50, 4), ["a/012345", "6789"]);
    }
}
