//! Transactions. The leader creates them from requests and proposes them, and all servers log and apply them.

use alloc::string::String;
use alloc::vec::Vec;

use crate::codec::{DecodeError, Record, operations, records};
use crate::{Acl, OpCode};

/// A transaction as it is proposed and logged: a header, a body, and a digest of the resulting tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// The header. Its `op` always matches `txn`.
    pub header: TxnHeader,
    /// The body.
    pub txn: Txn,
    /// A checksum of the resulting tree, added by servers since 3.6.
    pub digest: Option<TxnDigest>,
}

records! {
    /// The header of each transaction.
    #[derive(Copy)]
    pub struct TxnHeader {
        /// The session that requested it.
        session_id: i64,
        /// The client's number for the request.
        cxid: i32,
        /// Epoch in the upper half, counter in the lower.
        zxid: i64,
        /// The leader's clock, in milliseconds since 1970.
        time: i64,
        /// The number of an [`OpCode`].
        op: i32,
    }

    /// A checksum of the tree.
    #[derive(Copy)]
    pub struct TxnDigest {
        /// The algorithm version, which is 2 since 3.6.
        version: i32,
        /// The checksum.
        tree: i64,
    }

    /// A node is created.
    pub struct CreateTxn {
        /// The full path, including any sequence number.
        path: String,
        /// Its data.
        data: Option<Vec<u8>>,
        /// Its ACL.
        acl: Vec<Acl>,
        /// Whether it is ephemeral, owned by the session in the header.
        ephemeral: bool,
        /// The parent's new `cversion`, or −1 from servers before 3.4, which omit it.
        parent_cversion: i32,
    }

    /// A node with a time to live is created.
    pub struct CreateTtlTxn {
        /// The full path. All fields but the last are as in [`CreateTxn`].
        path: String,
        /// Its data.
        data: Option<Vec<u8>>,
        /// Its ACL.
        acl: Vec<Acl>,
        /// The parent's `cversion` afterwards.
        parent_cversion: i32,
        /// In milliseconds.
        ttl: i64,
    }

    /// A container is created.
    pub struct CreateContainerTxn {
        /// The full path. All fields are as in [`CreateTxn`].
        path: String,
        /// Its data.
        data: Option<Vec<u8>>,
        /// Its ACL.
        acl: Vec<Acl>,
        /// The parent's `cversion` afterwards.
        parent_cversion: i32,
    }

    /// A node is deleted.
    pub struct DeleteTxn {
        /// The node.
        path: String,
    }

    /// Data is replaced.
    pub struct SetDataTxn {
        /// The node.
        path: String,
        /// Its new data.
        data: Option<Vec<u8>>,
        /// Its version afterwards.
        version: i32,
    }

    /// A condition held when the leader checked it.
    pub struct CheckVersionTxn {
        /// The node.
        path: String,
        /// The expected version.
        version: i32,
    }

    /// An ACL is replaced.
    pub struct SetAclTxn {
        /// The node.
        path: String,
        /// Its new ACL.
        acl: Vec<Acl>,
        /// Its `aversion` afterwards.
        version: i32,
    }

    /// The session in the header is created.
    #[derive(Copy)]
    pub struct CreateSessionTxn {
        /// In milliseconds.
        timeout: i32,
    }

    /// The request in the header failed. It is still sequenced, so that its client gets responses in order.
    #[derive(Copy)]
    pub struct ErrorTxn {
        /// The number of an [`ErrorCode`](crate::ErrorCode).
        err: i32,
    }
}

operations! {
    /// The body of a transaction.
    pub enum Txn {
        /// A node is created, and the response has its path.
        Create(CreateTxn),
        /// The same, but the response also has its stat.
        Create2(CreateTxn),
        /// A container is created.
        CreateContainer(CreateContainerTxn),
        /// A node with a time to live is created.
        CreateTtl(CreateTtlTxn),
        /// A node is deleted.
        Delete(DeleteTxn),
        /// The same, on the leader's own initiative.
        DeleteContainer(DeleteTxn),
        /// Data is replaced.
        SetData(SetDataTxn),
        /// The data of the membership node is replaced.
        Reconfig(SetDataTxn),
        /// An ACL is replaced.
        SetAcl(SetAclTxn),
        /// A condition in a multi.
        Check(CheckVersionTxn),
        /// Several operations that all succeed, or are all errors.
        Multi(MultiTxn),
        /// The session in the header is created.
        CreateSession(CreateSessionTxn),
        /// The session in the header is closed.
        CloseSession(CloseSessionTxn),
        /// The request failed.
        Error(ErrorTxn),
    }
}

/// The session in the header is closed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CloseSessionTxn {
    /// Its ephemeral nodes, which are deleted with it. `None` from servers before 3.6, which work them out
    /// when applying.
    pub paths: Option<Vec<String>>,
}

/// Several transactions applied atomically.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MultiTxn {
    /// The parts, none of which is a multi. If one is an error, all are.
    pub txns: Vec<Txn>,
}

impl Record for CloseSessionTxn {
    const LEAST: usize = 0;

    fn write(&self, out: &mut Vec<u8>) {
        if let Some(paths) = &self.paths {
            paths.write(out);
        }
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Ok(Self { paths: if input.is_empty() { None } else { Some(Record::read(input)?) } })
    }
}

records! {
    /// One part of a multi: its operation number and its encoded body.
    struct Part {
        op: i32,
        data: Vec<u8>,
    }
}

impl Record for MultiTxn {
    const LEAST: usize = 4;

    fn write(&self, out: &mut Vec<u8>) {
        (self.txns.len() as i32).write(out);
        for txn in &self.txns {
            txn.op().number().write(out);
            let length = out.len();
            0_i32.write(out);
            txn.write(out);
            let written = (out.len() - length - 4) as i32;
            out[length..length + 4].copy_from_slice(&written.to_be_bytes());
        }
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let parts: Vec<Part> = Record::read(input)?;
        let mut txns = Vec::with_capacity(parts.len());
        for part in parts {
            let op = OpCode::from_number(part.op).filter(|op| *op != OpCode::Multi);
            txns.push(Txn::read(op.ok_or(DecodeError::OpCode(part.op))?, &mut &part.data[..])?);
        }
        Ok(Self { txns })
    }
}

impl Transaction {
    /// Appends the encoded transaction, as used in proposals and log entries.
    pub fn write(&self, out: &mut Vec<u8>) {
        self.header.write(out);
        self.txn.write(out);
        if let Some(digest) = &self.digest {
            digest.write(out);
        }
    }

    /// Reads a transaction that takes up all of `input`.
    ///
    /// # Errors
    /// If the bytes are not a valid transaction.
    pub fn read(mut input: &[u8]) -> Result<Self, DecodeError> {
        let header = TxnHeader::read(&mut input)?;
        let op = OpCode::from_number(header.op).ok_or(DecodeError::OpCode(header.op))?;
        let body = input;
        let txn = match Txn::read(op, &mut input) {
            // A create from a server before 3.4 lacks the parent's cversion.
            Err(DecodeError::Truncated) if op == OpCode::Create => {
                let padded = [body, &(-1_i32).to_be_bytes()].concat();
                input = &[];
                Txn::Create(crate::decode(&padded)?)
            }
            other => other?,
        };
        let digest = if input.is_empty() { None } else { Some(crate::decode(input)?) };
        Ok(Self { header, txn, digest })
    }
}
