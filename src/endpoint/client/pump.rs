//! An answer of the node on its way to the client.

use std::io;

use crate::endpoint::backend::PEEK_BYTES;
use crate::endpoint::response::{Response, ResponseState};
use crate::wire::{HEADER_BYTES, Wire, read_head};

/// How much a client may send ahead while it waits for an answer.
const MAX_READ_AHEAD_BYTES: usize = 1 << 20;

/// Passes an answer on while it comes in, however long it is.
pub(super) async fn pump(node: &mut Wire, client: &mut Wire, answer: &mut Response) -> io::Result<()> {
    // What is still to come of the packet that was looked at last, and what follows from it.
    let (mut rest, mut step) = (0, ResponseState::More);
    loop {
        let bytes = node.unread();
        let mut passed = 0;
        loop {
            let part = rest.min(bytes.len() - passed);
            passed += part;
            rest -= part;
            if rest > 0 || step != ResponseState::More {
                break;
            }
            let next = &bytes[passed..];
            let Some((length, _)) = read_head(next) else { break };
            let Some(seen) = next.get(HEADER_BYTES..HEADER_BYTES + length.min(PEEK_BYTES)) else { break };
            step = answer.packet(seen, length);
            passed += HEADER_BYTES;
            rest = length;
        }
        if passed > 0 {
            client.send(&bytes[..passed]).await?;
            node.take(passed);
        }
        match step {
            ResponseState::End if rest == 0 => return Ok(()),
            ResponseState::File if rest == 0 => {
                step = ResponseState::More;
                // The file goes on until an empty packet.
                loop {
                    let part = client.message().await?;
                    node.send(&part.packets()).await?;
                    if part.payload.is_empty() {
                        break;
                    }
                }
            }
            _ => {}
        }
        // Whoever has gone waits for nothing.
        tokio::select! {
            filled = node.fill() => filled?,
            heard = client.fill(), if client.unread().len() < MAX_READ_AHEAD_BYTES => heard?,
        }
    }
}
