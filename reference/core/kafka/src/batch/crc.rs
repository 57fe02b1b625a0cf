//! CRC-32C (Castagnoli), the batch checksum.

#[cfg(not(feature = "hardware-crc"))]
const CASTAGNOLI: crc::Crc<u32, crc::Table<16>> = crc::Crc::<u32, crc::Table<16>>::new(&crc::CRC_32_ISCSI);

/// Computes the CRC-32C of `bytes`. Uses lookup tables or, with the `hardware-crc` feature, CPU instructions
/// where available.
pub fn crc32c(bytes: &[u8]) -> u32 {
    #[cfg(feature = "hardware-crc")]
    {
        ::crc32c::crc32c(bytes)
    }
    #[cfg(not(feature = "hardware-crc"))]
    {
        static TABLES: crc::Crc<u32, crc::Table<16>> = CASTAGNOLI;
        TABLES.checksum(bytes)
    }
}
