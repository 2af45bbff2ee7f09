//! What differs between Linux and macOS, where only development servers run.

#[cfg(not(any(target_os = "macos", feature = "as-macos")))]
pub(crate) use linux::*;
#[cfg(any(target_os = "macos", feature = "as-macos"))]
pub(crate) use macos::*;

#[cfg(not(any(target_os = "macos", feature = "as-macos")))]
mod linux {
    use rustix::fs::{XattrFlags, getxattr, setxattr};
    use rustix::io::Errno;
    use std::os::linux::net::SocketAddrExt as _;
    use std::{io, os::unix::net::SocketAddr, path::Path};

    /// The attribute of a file with its access control list (acl(5)), and the maximum size of an
    /// attribute (xattr(7)).
    const ACL: &str = "system.posix_acl_access";
    const ACL_BYTES_MAX: usize = 64 << 10;

    /// Copies the access control list, if there is one. The server's account may be able to read the
    /// file only by that.
    pub(crate) fn copy_acl(from: &Path, to: &Path) -> io::Result<()> {
        let mut list = vec![0_u8; ACL_BYTES_MAX];
        match getxattr(from, ACL, &mut list[..]) {
            Ok(bytes) => Ok(setxattr(to, ACL, &list[..bytes], XattrFlags::empty())?),
            // The file has no list, or the file system does not support them.
            Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) fn abstract_socket_address(name: &[u8]) -> io::Result<SocketAddr> {
        SocketAddr::from_abstract_name(name)
    }
}

#[cfg(any(target_os = "macos", feature = "as-macos"))]
mod macos {
    use std::{io, os::unix::net::SocketAddr, path::Path};

    /// macOS has no POSIX access control lists, and a development server owns its key.
    pub(crate) const fn copy_acl(_from: &Path, _to: &Path) -> io::Result<()> {
        Ok(())
    }

    pub(crate) fn abstract_socket_address(_name: &[u8]) -> io::Result<SocketAddr> {
        Err(io::Error::other(
            "only Linux has sockets named @NAME: use an absolute path",
        ))
    }
}
