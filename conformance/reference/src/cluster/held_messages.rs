//! Holding back individual messages between the nodes of a simulated cluster.

use highwater_simulation::stage::{Delivery, MessageKind};

use super::{Cluster, violated};
use highwater_conformance_suite::scenario::{Kind, MessageSelector};
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::cluster::HeldMessages;

/// Converts a message's kind, sender and receiver to the stage's types.
fn way(post: &MessageSelector) -> Result<(MessageKind, i32, i32), Fault> {
    let letter = match post.kind {
        Kind::Fetch => MessageKind::Fetch,
        Kind::FetchAnswer => MessageKind::FetchAnswer,
        Kind::AlterPartition => MessageKind::AlterPartition,
        Kind::AlterPartitionAnswer => MessageKind::AlterPartitionAnswer,
        Kind::Heartbeat => MessageKind::Heartbeat,
        Kind::HeartbeatAnswer => MessageKind::HeartbeatAnswer,
        Kind::Registration => MessageKind::Registration,
        Kind::RegistrationAnswer => MessageKind::RegistrationAnswer,
        Kind::Metadata => MessageKind::Metadata,
        Kind::MetadataAnswer => MessageKind::MetadataAnswer,
        _ => {
            return Err(Fault::Unsupported(format!("cluster messages of the kind {}", post.kind.word())));
        }
    };
    Ok((letter, post.from.0.into(), post.to.0.into()))
}

fn none(post: &MessageSelector) -> Fault {
    Fault::Broken(format!("no {post} is being held"))
}

impl HeldMessages for Cluster {
    fn hold(&mut self, post: &MessageSelector) -> Result<(), Fault> {
        let (letter, from, to) = way(post)?;
        self.stage.hold(letter, from, to);
        Ok(())
    }

    fn copy(&mut self, post: &MessageSelector) -> Result<(), Fault> {
        let (letter, from, to) = way(post)?;
        self.stage.copy(letter, from, to);
        Ok(())
    }

    fn held(&mut self, post: &MessageSelector) -> Result<usize, Fault> {
        let (letter, from, to) = way(post)?;
        Ok(self.stage.kept(letter, from, to))
    }

    fn deliver(&mut self, post: &MessageSelector) -> Result<(), Fault> {
        let (letter, from, to) = way(post)?;
        match self.stage.deliver(letter, from, to).map_err(violated)? {
            Delivery::Arrived => Ok(()),
            Delivery::NoneKept => Err(none(post)),
            Delivery::NobodyListens => Err(Fault::Refused(format!("{} is down", post.to))),
            Delivery::NobodyAsks => {
                Err(Fault::Refused(format!("{} has exited since it sent the request", post.to)))
            }
        }
    }

    fn lose(&mut self, post: &MessageSelector) -> Result<(), Fault> {
        let (letter, from, to) = way(post)?;
        if self.stage.lose(letter, from, to) { Ok(()) } else { Err(none(post)) }
    }
}
