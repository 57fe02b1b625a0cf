//! Holding back individual messages between the nodes of a simulated cluster.

use highwater_simulation::stage::{Delivery, MessageKind};

use super::{Cluster, violated};
use highwater_conformance_suite::scenario::{Kind, MessageSelector};
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::cluster::HeldMessages;

/// Converts a message's kind, sender and receiver to the stage's types.
fn way(selector: &MessageSelector) -> Result<(MessageKind, i32, i32), Fault> {
    let kind = match selector.kind {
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
            return Err(Fault::Unsupported(format!("cluster messages of the kind {}", selector.kind.word())));
        }
    };
    Ok((kind, selector.from.0.into(), selector.to.0.into()))
}

fn none(selector: &MessageSelector) -> Fault {
    Fault::Broken(format!("no {selector} is being held"))
}

impl HeldMessages for Cluster {
    fn hold(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        let (kind, from, to) = way(selector)?;
        self.stage.hold(kind, from, to);
        Ok(())
    }

    fn copy(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        let (kind, from, to) = way(selector)?;
        self.stage.copy(kind, from, to);
        Ok(())
    }

    fn held(&mut self, selector: &MessageSelector) -> Result<usize, Fault> {
        let (kind, from, to) = way(selector)?;
        Ok(self.stage.kept(kind, from, to))
    }

    fn deliver(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        let (kind, from, to) = way(selector)?;
        match self.stage.deliver(kind, from, to).map_err(violated)? {
            Delivery::Arrived => Ok(()),
            Delivery::NoneKept => Err(none(selector)),
            Delivery::NobodyListens => Err(Fault::Refused(format!("{} is down", selector.to))),
            Delivery::NobodyAsks => {
                Err(Fault::Refused(format!("{} has exited since it sent the request", selector.to)))
            }
        }
    }

    fn lose(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        let (kind, from, to) = way(selector)?;
        if self.stage.lose(kind, from, to) { Ok(()) } else { Err(none(selector)) }
    }
}
