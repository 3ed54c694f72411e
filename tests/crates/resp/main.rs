//! Tests of the public interface.

mod replies;
mod requests;
