//! Faults, and their repair.

use highwater_log::disk::Loss;

use super::{Event, World};

/// No fault begins after this time, in microseconds.
pub(super) const FAULTS_END: u64 = 6_000_000;

impl World {
    pub(super) fn fault(&mut self) {
        if self.lab.now.0 >= FAULTS_END {
            return;
        }
        let pause = 50_000 + self.lab.dice.below(1_000_000);
        self.lab.schedule_in(pause, Event::Fault);
        let size = self.servers.len();
        let server = self.lab.dice.below(size as u64) as usize;
        match self.lab.dice.below(12) {
            0..=2 => {
                let losses = [Loss::Nothing, Loss::Everything, Loss::Tail, Loss::Sectors, Loss::Any];
                let loss = losses[self.lab.dice.below(5) as usize];
                self.crash(server, loss);
            }
            3 => {
                for server in 0..size {
                    self.crash(server, Loss::Any);
                }
            }
            4 | 5 => {
                let micros = self.lab.dice.below(1_500_000);
                self.tell(|| format!("s{} stands still for {} ms", server + 1, micros / 1000));
                self.lab.pause(server, self.lab.after(micros));
            }
            6 => {
                self.tell(|| format!("s{} is cut off", server + 1));
                self.lab.isolated.insert(server);
                self.break_connections_of(server);
            }
            7 => {
                let other = self.lab.dice.below(size as u64) as usize;
                self.tell(|| format!("nothing of s{} reaches s{}", server + 1, other + 1));
                self.lab.cuts.insert((server, other));
            }
            8 => {
                self.tell(|| "the network is whole".to_owned());
                self.heal_network();
            }
            9 | 10 => self.fill(server),
            _ => {
                self.tell(|| format!("connections of s{} break", server + 1));
                self.break_connections_of(server);
            }
        }
    }

    // ---- processes ----

    /// Crashes a server, and restarts it some time later.
    pub(super) fn crash(&mut self, server: usize, loss: Loss) {
        if self.end(server, loss) {
            let micros = 1_000 + self.lab.dice.below(2_000_000);
            self.lab.schedule_in(micros, Event::Start(server));
        }
    }

    /// Crashes a server. Returns whether it was running.
    pub(crate) fn end(&mut self, server: usize, loss: Loss) -> bool {
        if self.servers[server].node.take().is_none() {
            return false;
        }
        self.tell(|| format!("s{} crashes, and loses {loss:?}", server + 1));
        self.servers[server].disk.crash(loss);
        self.lab.crash(server);
        self.kept.retain(|(from, _), _| *from != server);
        self.break_connections_of(server);
        let clients = self.client_connections.iter_mut();
        let clients =
            clients.filter_map(|(id, known)| known.server.take_if(|known| *known == server).map(|_| *id));
        for connection in clients.collect::<Vec<u64>>() {
            let at = self.latency();
            self.lab.schedule_in(at, Event::ToClient(connection, None));
        }
        true
    }

    /// A server may stop by itself only if its disk is full.
    pub(super) fn stopped(&mut self, server: usize, why: &str) -> Result<(), String> {
        if !self.servers[server].is_full {
            return Err(format!("server {} stopped: {why}", server + 1));
        }
        self.tell(|| format!("s{} stopped: {why}", server + 1));
        self.crash(server, Loss::Nothing);
        Ok(())
    }

    // ---- disks ----

    /// Leaves little room on a disk for a while.
    fn fill(&mut self, server: usize) {
        let (room, micros) = (self.lab.dice.below(3_000), self.lab.dice.below(2_000_000));
        self.tell(|| format!("{room} bytes more fit on the disk of s{}", server + 1));
        let known = &mut self.servers[server];
        known.is_full = true;
        known.disk.set_capacity(known.disk.used() + room);
        self.lab.schedule_in(micros, Event::Room(server));
    }

    pub(super) fn make_room(&mut self, server: usize) {
        self.tell(|| format!("there is room on the disk of s{}", server + 1));
        self.servers[server].is_full = false;
        self.servers[server].disk.set_capacity(u64::MAX);
    }

    // ---- the end ----

    pub(super) fn heal(&mut self) {
        self.tell(|| "nothing breaks any more".to_owned());
        (0..self.servers.len()).for_each(|server| self.make_room(server));
        self.heal_network();
        self.clients.iter_mut().for_each(|client| client.answers = 0);
    }

    fn heal_network(&mut self) {
        self.lab.heal_all();
        self.notify_again();
    }
}
