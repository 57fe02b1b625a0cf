//! The part of the LZ4 frame format that Kafka reads.

const MAGIC: [u8; 4] = 0x184D_2204_u32.to_le_bytes();

/// The flags of a frame.
const INDEPENDENT_BLOCKS: u8 = 0x20;
const BLOCK_CHECKSUMS: u8 = 0x10;
const CONTENT_SIZE: u8 = 0x08;
const CONTENT_CHECKSUM: u8 = 0x04;

/// Set in the length of a block that is not compressed.
const UNCOMPRESSED: u32 = 1 << 31;

const CUT_OFF: &str = "the frame is cut off";

/// Follows the lengths of the blocks to the end mark. Their contents are left to the decoder.
pub(crate) fn check_frame(bytes: &[u8]) -> Result<(), &'static str> {
    let descriptor = bytes.strip_prefix(&MAGIC).ok_or("they do not begin with a frame's magic number")?;
    let flags = *descriptor.first().ok_or(CUT_OFF)?;
    if flags & INDEPENDENT_BLOCKS == 0 {
        return Err("the frame has linked blocks, which Kafka's Java consumer refuses");
    }
    let size_if = |flag: u8, size: usize| if flags & flag == 0 { 0 } else { size };
    // The flags, the block size and the descriptor's checksum take a byte each.
    let mut rest = descriptor.get(3 + size_if(CONTENT_SIZE, 8)..).ok_or(CUT_OFF)?;
    loop {
        let (length, block) = rest.split_first_chunk().ok_or(CUT_OFF)?;
        match (u32::from_le_bytes(*length) & !UNCOMPRESSED) as usize {
            0 => return block.get(..size_if(CONTENT_CHECKSUM, 4)).map(drop).ok_or(CUT_OFF),
            length => rest = block.get(length + size_if(BLOCK_CHECKSUMS, 4)..).ok_or(CUT_OFF)?,
        }
    }
}
