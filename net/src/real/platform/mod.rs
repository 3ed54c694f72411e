//! All that the server asks of Linux alone. `linux` and [`portable`] have the same items, and this module exports those
//! of the target. Linux compiles the fallbacks too, so that they are tested there.

#[cfg(target_os = "linux")]
mod cgroup;
mod cpu_time;
#[cfg(target_os = "linux")]
mod linux;
pub mod portable;

pub use cpu_time::cpu_times_us;
#[cfg(target_os = "linux")]
pub use linux::*;
#[cfg(not(target_os = "linux"))]
pub use portable::*;

#[cfg(test)]
mod tests {
    use std::io::{self, ErrorKind};

    use tokio::io::AsyncReadExt;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    /// An array takes functions of one signature only.
    #[test]
    fn the_fallbacks_have_the_same_signatures_and_guess_nothing() {
        assert_eq!([portable::boot_id, boot_id][0](), None);
        assert_eq!([portable::total_memory_bytes, total_memory_bytes][0](), None);
        assert_eq!([portable::memory_limit_bytes, memory_limit_bytes][0](), None);
        assert!([portable::abstract_socket_address, abstract_socket_address][0](b"name").is_err());
        assert_eq!([portable::resident_bytes, resident_bytes][0](), None);
        assert_eq!([portable::command_line_of_init, command_line_of_init][0](), None);
        let _ = [portable::drop_cached_pages, drop_cached_pages];
    }

    #[test]
    fn user_and_system_time_add_up_to_the_time_of_the_process() {
        let total_us = || {
            let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
            time.tv_sec as u64 * 1_000_000 + time.tv_nsec as u64 / 1_000
        };
        let (before, (user, system), after) = (total_us(), cpu_times_us(), total_us());
        // The kernel may count other threads only up to its last tick.
        assert!((before.saturating_sub(50_000).max(1)..=after + 50_000).contains(&(user + system)));
    }

    #[test]
    fn reading_the_umask_leaves_it_as_it_was() {
        let mask = file_creation_mask();
        assert_eq!([portable::file_creation_mask(), file_creation_mask()], [mask; 2]);
    }

    #[test]
    fn filling_a_pipe_never_blocks() {
        for fill in [portable::fill_pipe, fill_pipe] {
            let (reader, writer) = io::pipe().expect("a pipe");
            fill(writer, b"words").expect("they fit");
            assert_eq!(io::read_to_string(reader).expect("a text"), "words");
        }
        let (_reader, writer) = io::pipe().expect("a pipe");
        let error = portable::fill_pipe(writer, &vec![0; 2 << 20]).expect_err("too much");
        assert_eq!(error.kind(), ErrorKind::WouldBlock);
    }

    #[tokio::test]
    async fn what_is_sent_arrives() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let mut sender = TcpStream::connect(listener.local_addr()?).await?;
        let (mut receiver, _) = listener.accept().await?;
        for send in [portable::poll_send, poll_send] {
            assert_eq!(std::future::poll_fn(|cx| send(&mut sender, cx, b"x")).await?, 1);
            assert_eq!(receiver.read_u8().await?, b'x');
        }
        Ok(())
    }
}
