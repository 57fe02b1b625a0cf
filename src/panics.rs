//! Panics in commands that report a target's panic as a verdict, and so do not print it.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Mutex, PoisonError};

use crate::output::{Exit, Failure};

/// The place and message of the last panic that was not printed.
static LAST: Mutex<Option<String>> = Mutex::new(None);

/// Stops printing panics.
#[cfg(feature = "suite")]
pub(crate) fn silence() {
    std::panic::set_hook(Box::new(|panic| {
        // This one only passes another thread's panic on.
        if panic.payload().downcast_ref() != Some(&"a scoped thread panicked") {
            *LAST.lock().unwrap_or_else(PoisonError::into_inner) = Some(panic.to_string().replace('\n', " "));
        }
    }));
}

/// Runs a command. If a panic that was not printed ends it, that is its failure.
pub(crate) fn report(run: impl FnOnce() -> Result<Exit, Failure>) -> Result<Exit, Failure> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|payload| {
        let Some(panic) = LAST.lock().unwrap_or_else(PoisonError::into_inner).take() else {
            resume_unwind(payload)
        };
        let message =
            format!("no verdict, because Highwater itself {panic}\nPlease report this, with the command.");
        Err(Failure { message, exit: Exit::Incomplete })
    })
}

#[cfg(all(test, feature = "suite"))]
mod tests {
    use super::*;

    #[test]
    fn panic_of_a_thread_ends_the_command_with_its_place_and_message() {
        let printing = std::panic::take_hook();
        silence();
        let result = report(|| {
            std::thread::scope(|scope| _ = scope.spawn(|| panic!("out of range")));
            Ok(Exit::Holds)
        });
        std::panic::set_hook(printing);
        let Err(Failure { message, exit: Exit::Incomplete }) = result else { panic!("{result:?}") };
        assert!(message.contains("src/panics.rs") && message.contains("out of range"), "{message}");
    }
}
