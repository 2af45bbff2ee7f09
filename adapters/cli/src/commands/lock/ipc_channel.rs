//! Messages and file descriptors between two processes, over a Unix socket.

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, BufRead as _, BufReader, IoSlice, IoSliceMut, Write as _};
use std::marker::PhantomData;
use std::mem::MaybeUninit;
use std::net::Shutdown;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use tenure_rt::sync::mpsc;

/// One end of a connection. A message is a line of JSON.
pub(super) struct Channel<Out, In> {
    socket: UnixStream,
    received: mpsc::UnboundedReceiver<In>,
    sent: PhantomData<Out>,
}

impl<Out: Serialize, In: DeserializeOwned + Send + 'static> Channel<Out, In> {
    /// Starts a thread that reads the socket, so that the other process never waits to send.
    pub(super) fn new(socket: UnixStream) -> io::Result<Self> {
        let lines = BufReader::new(socket.try_clone()?).lines();
        let (sender, received) = mpsc::unbounded_channel();
        std::thread::Builder::new().spawn(move || {
            let mut messages = lines.map_while(|line| serde_json::from_str(&line.ok()?).ok());
            messages.try_for_each(|message| sender.send(message))
        })?;
        Ok(Self {
            socket,
            received,
            sent: PhantomData,
        })
    }

    /// Sends a message. If the other process has ended, [`Self::recv`] reports that.
    pub(super) fn send(&mut self, message: &Out) {
        let line = serde_json::to_string(message).expect("messages have only text as keys");
        drop(self.socket.write_all((line + "\n").as_bytes()));
    }

    /// The next message. `None` after the other process has ended or closed its end.
    pub(super) async fn recv(&mut self) -> Option<In> {
        self.received.recv().await
    }

    /// Makes [`Self::recv`] return `None` in the other process.
    pub(super) fn close(&self) {
        drop(self.socket.shutdown(Shutdown::Write)); // unless that process has ended
    }
}

/// Passes a copy of `descriptor` to the process at the other end.
pub(super) fn send_descriptor(socket: impl AsFd, descriptor: impl AsFd) -> io::Result<()> {
    let descriptors = [descriptor.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    let data = [IoSlice::new(&[0])];
    sendmsg(socket, &data, &mut control, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Waits for [`send_descriptor`]. Returns `None` if the other end was closed before.
pub(super) fn receive_descriptor(socket: impl AsFd) -> io::Result<Option<OwnedFd>> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let mut byte = [0];
    let mut data = [IoSliceMut::new(&mut byte)];
    recvmsg(socket, &mut data, &mut control, RecvFlags::CMSG_CLOEXEC)?;
    Ok(control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut descriptors) => descriptors.next(),
        _ => None,
    }))
}
