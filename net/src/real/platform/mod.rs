//! All that the server asks of Linux alone. `linux` and [`portable`] have the same items, and this module exports those
//! of the target. Linux compiles the fallbacks too, so that they are tested there.

#[cfg(target_os = "linux")]
mod cgroup;
#[cfg(target_os = "linux")]
mod linux;
pub mod portable;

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
        assert_eq!([portable::process_with_file, process_with_file][0](".".as_ref()), None);
        assert!([portable::abstract_socket_address, abstract_socket_address][0](b"name").is_err());
        assert_eq!([portable::resident_bytes, resident_bytes][0](), None);
        assert_eq!([portable::command_line_of_init, command_line_of_init][0](), None);
        assert_eq!([portable::process_writing, process_writing][0](".".as_ref()), None);
        assert_eq!([portable::server_without_locks_in, server_without_locks_in][0](".".as_ref()), None);
        assert!(![portable::clock_is_tsc, clock_is_tsc][0]());
        let _ = [portable::drop_cached_pages, drop_cached_pages];
    }

    #[test]
    fn the_fallback_counts_all_cpu_time() {
        let (user, system) = cpu_times_us();
        assert!(portable::cpu_times_us().0 >= (user + system).max(1));
    }

    #[test]
    fn reading_the_umask_leaves_it_as_it_was() {
        let mask = file_creation_mask();
        assert_eq!([portable::file_creation_mask(), file_creation_mask()], [mask; 2]);
    }

    #[test]
    fn only_a_directory_is_writable() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = tempfile::NamedTempFile::new().expect("a file");
        for check in [portable::unwritable, unwritable] {
            let paths = [folder.path(), &folder.path().join("missing"), file.path()];
            let errors = paths.map(|path| check(path).map(|error| error.kind()));
            assert_eq!(errors, [None, Some(ErrorKind::NotFound), Some(ErrorKind::NotADirectory)]);
        }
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
