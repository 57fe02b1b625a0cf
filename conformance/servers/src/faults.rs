//! The faults that clusters and ensembles of processes have in common.

use highwater_conformance_suite::scenario::Member;

/// A fault on a node, or its repair. Links run from that node to the one named here.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Injection {
    Kill,
    Stop,
    Crash,
    Start,
    Wipe,
    Pause,
    Resume,
    Cut(Member),
    Heal(Member),
}

/// Implements `Lifecycle`, `Pauses`, `Links` and `Clock` with a system's methods `inject` and `check`.
macro_rules! impl_faults {
    ($system:ty) => {
        impl Lifecycle for $system {
            impl_faults!(kill => Kill, stop => Stop, crash => Crash, start => Start, wipe => Wipe);
        }

        impl Pauses for $system {
            impl_faults!(pause => Pause, resume => Resume);
        }

        impl Links for $system {
            fn cut(&mut self, from: Member, to: Member) -> Result<(), Fault> {
                self.inject(from, Injection::Cut(to))
            }

            fn heal(&mut self, from: Member, to: Member) -> Result<(), Fault> {
                self.inject(from, Injection::Heal(to))
            }
        }

        impl Clock for $system {
            fn pass(&mut self, time: Duration) -> Result<(), Fault> {
                std::thread::sleep(time);
                self.check()
            }
        }
    };
    ($($method:ident => $injection:ident),*) => {$(
        fn $method(&mut self, node: Member) -> Result<(), Fault> {
            self.inject(node, Injection::$injection)
        }
    )*};
}
pub(crate) use impl_faults;
