//! Replies of other servers for Memcached's clients. Each is a string with the finished reply, or an error.

use squall_memcached::Addressee;
use squall_resp::OUTPUT_COPY_BYTES_MAX;

use super::frames::{content, is_error};
use super::merge::UNANSWERED;
use super::queue::{Part, ProxyClient};

impl ProxyClient {
    /// Stages the reply to one request. Only `flush_all` has several parts, and they answer alike.
    #[inline]
    pub(super) fn stage_for_memcached(&mut self, addressee: Addressee, parts: &[Part]) {
        let replies = || parts.iter().filter_map(|part| part.state.reply());
        let reply = replies().find(|reply| is_error(reply)).or(replies().next());
        let staged = &mut self.queue.staged;
        match reply.map(|reply| (reply, content(reply))) {
            Some((reply, Some(text))) if text.len() > OUTPUT_COPY_BYTES_MAX => {
                staged.push_bytes(reply.slice_ref(text))
            }
            Some((_, Some(text))) => staged.extend(text),
            failed => {
                addressee.fail(
                    failed.map_or(UNANSWERED.as_bytes(), |(error, _)| error[1..].trim_ascii_end()),
                    staged,
                );
                // The error ends the reply to a multi-get whose other keys are still on their way. The client
                // would take their values for the reply to its next request.
                self.is_out_of_step |= addressee == Addressee::MoreKeys;
                self.must_close |= self.is_out_of_step;
            }
        }
    }
}
