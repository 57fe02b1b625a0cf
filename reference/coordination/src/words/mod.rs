//! Four-letter words: commands sent with `nc` or by monitoring tools. Responses use ZooKeeper's wording, so
//! existing tools can parse them.
//!
//! | word | response |
//! |---|---|
//! | `ruok` | `imok`, if the process is running at all |
//! | `srvr`, `stat` | server status; `stat` also lists the clients |
//! | `mntr` | the same, as key-value pairs |
//! | `conf`, `envi` | the configuration; the environment |
//! | `cons` | details of each client |
//! | `dump` | sessions and ephemeral nodes |
//! | `wchs`, `wchc`, `wchp` | data watches: counted, by session, by path |
//! | `dirs` | the sizes of `dataDir` and `dataLogDir` |
//! | `hash` | the tree's digest after every 128th transaction |
//! | `gtmk`, `stmk` | gets or sets the trace mask, which selects nothing here |
//! | `isro` | `rw`, or `null` if not serving |
//! | `srst`, `crst` | resets the server's or the clients' statistics |
//!
//! `4lw.commands.whitelist` selects the enabled words. As in ZooKeeper, `srvr` is always enabled.

mod answer;
mod listing;
mod monitor;

pub(crate) use answer::answer;

/// ZooKeeper's default trace mask.
pub(crate) const TRACE_MASK: i64 = 306;

/// A four-letter word.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Word {
    Ruok,
    Srvr,
    Stat,
    Mntr,
    Conf,
    Envi,
    Cons,
    Dump,
    Wchs,
    Isro,
    Srst,
    Crst,
    Wchc,
    Wchp,
    Dirs,
    Hash,
    Gtmk,
    Stmk,
}

impl Word {
    /// All words, each with its spelling.
    pub(crate) const ALL: [(Self, &str); 18] = [
        (Self::Ruok, "ruok"),
        (Self::Srvr, "srvr"),
        (Self::Stat, "stat"),
        (Self::Mntr, "mntr"),
        (Self::Conf, "conf"),
        (Self::Envi, "envi"),
        (Self::Cons, "cons"),
        (Self::Dump, "dump"),
        (Self::Wchs, "wchs"),
        (Self::Isro, "isro"),
        (Self::Srst, "srst"),
        (Self::Crst, "crst"),
        (Self::Wchc, "wchc"),
        (Self::Wchp, "wchp"),
        (Self::Dirs, "dirs"),
        (Self::Hash, "hash"),
        (Self::Gtmk, "gtmk"),
        (Self::Stmk, "stmk"),
    ];

    /// The word's spelling.
    pub(crate) fn name(self) -> &'static str {
        Self::ALL.iter().find(|(word, _)| *word == self).expect("every word is in the table").1
    }

    /// The word that these bytes spell, if any. Read as a frame length, a word would exceed any limit.
    pub(crate) fn find(bytes: [u8; 4]) -> Option<Self> {
        Self::ALL.into_iter().find(|(_, name)| name.as_bytes() == bytes).map(|(word, _)| word)
    }
}
