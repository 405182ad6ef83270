//! Compiled artifacts on disk. An artifact is native code, so it is authenticated before it is
//! mapped: wasmtime's own checks only tell its versions apart.
//!
//! Layout: what wasmtime wrote, then a trailer of magic (7 bytes), kind (1), length of the former
//! (8, little-endian) and HMAC-SHA-256 (32) over kind, digest, length and those bytes. ELF ignores
//! what follows it, so the file is mapped as it is, or a copy in memory where it must not be.

use std::fs::{File, Metadata};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use hmac::{Hmac, KeyInit, Mac};
use rustix::fs::{Mode, OFlags};
use sha2::Sha256;

use crate::failure::LoadError;
use crate::page_cache;
use crate::precheck::ModuleKind;

const MAGIC: &[u8; 7] = b"wasmfn1";
const MAC_BYTES: usize = 32;
pub(crate) const TRAILER_BYTES: usize = MAGIC.len() + 1 + 8 + MAC_BYTES;
const CHUNK_BYTES: usize = 1 << 20;

/// The key that artifacts are authenticated with.
#[derive(Clone)]
pub struct ArtifactKey(Vec<u8>);

impl ArtifactKey {
    #[must_use]
    pub fn new(key: Vec<u8>) -> Self {
        Self(key)
    }
}

/// When an artifact on disk may be run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trust {
    /// Its MAC must verify.
    Key,
    /// The operator vouches for the directory (`--trust-cache-dir`): being ours and complete is
    /// enough.
    Directory,
}

/// An artifact that may be run.
pub(crate) struct Artifact {
    /// What was verified, and is mapped.
    pub(crate) file: File,
    pub(crate) kind: ModuleKind,
    /// Why `file` is a copy in memory; `None` = it is the one on disk.
    pub(crate) copied: Option<&'static str>,
}

/// Authenticates what the compiler wrote to `written` and moves it to `artifact`, atomically and
/// fsynced.
///
/// # Errors
///
/// [`LoadError::Io`].
pub fn seal(
    written: &Path,
    artifact: &Path,
    key: &ArtifactKey,
    kind: ModuleKind,
    digest: &str,
) -> Result<(), LoadError> {
    let seal = || -> std::io::Result<()> {
        let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let mut file = File::from(rustix::fs::open(written, flags, Mode::empty())?);
        let metadata = file.metadata()?;
        // Who may write to it could have changed it since.
        if !metadata.is_file() || !is_ours(&metadata) || !close_to_others(&file)? {
            return Err(std::io::Error::other(
                "what the compiler wrote is not a file of ours that only we can write",
            ));
        }
        let length = metadata.len();
        let mac = mac_of(&mut file, length, key, kind, digest)?
            .finalize()
            .into_bytes();
        file.seek(SeekFrom::Start(length))?;
        let mut trailer = Vec::with_capacity(TRAILER_BYTES);
        trailer.extend_from_slice(MAGIC);
        trailer.push(kind.tag());
        trailer.extend_from_slice(&length.to_le_bytes());
        trailer.extend_from_slice(&mac);
        file.write_all(&trailer)?;
        file.sync_all()?;
        std::fs::rename(written, artifact)?;
        match artifact.parent() {
            Some(directory) => File::open(directory)?.sync_all(),
            None => Ok(()),
        }
    };
    seal().map_err(|error| LoadError::Io(format!("cannot store the compiled artifact: {error}")))
}

/// Opens an artifact that may be run. The file that was verified is the file that gets mapped.
///
/// With a key nothing else decides: owner and mode say whether the file can change after it was
/// verified, and where it can, a copy is verified and mapped.
///
/// # Errors
///
/// [`LoadError::Absent`] when there is none, [`LoadError::Stale`] when it must not be trusted,
/// [`LoadError::Io`] when it cannot be read.
pub(crate) fn open(
    artifact: &Path,
    key: &ArtifactKey,
    trust: Trust,
    digest: &str,
) -> Result<Artifact, LoadError> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let mut file = match rustix::fs::open(artifact, flags, Mode::empty()) {
        Ok(fd) => File::from(fd),
        Err(rustix::io::Errno::NOENT) => {
            return Err(LoadError::Absent("there is no artifact".to_owned()));
        }
        Err(error) => return Err(LoadError::Io(format!("cannot open the artifact: {error}"))),
    };
    let io_failed = |error| LoadError::Io(format!("cannot read the artifact: {error}"));
    let metadata = file.metadata().map_err(io_failed)?;
    if !metadata.is_file() {
        return Err(stale("the artifact is no regular file"));
    }
    // Before its mode is taken back: a later process could not tell.
    if trust == Trust::Directory && !is_vouched_for(&metadata) {
        return Err(stale(
            "the artifact is not a file of ours alone, which --trust-cache-dir demands",
        ));
    }
    let copied = if !is_ours(&metadata) || !close_to_others(&file).map_err(io_failed)? {
        Some("others can write to it")
    } else if in_memory::is_needed(&file) {
        Some("it is on a file system that is mounted noexec")
    } else {
        None
    };
    if copied.is_some() {
        file = in_memory::copy(&mut file).map_err(|error| {
            LoadError::Io(format!("cannot copy the artifact to memory: {error}"))
        })?;
    }
    let size = file.metadata().map_err(io_failed)?.len();
    let Trailer { kind, length, mac } = read_trailer(&mut file, size)
        .map_err(io_failed)?
        .ok_or_else(|| stale("the artifact is incomplete"))?;
    if trust == Trust::Key {
        mac_of(&mut file, length, key, kind, digest)
            .map_err(io_failed)?
            .verify_slice(&mac)
            .map_err(|_| {
                stale(
                    "the artifact was not made with this key (--artifact-key-file); \
                     without one, each process has its own",
                )
            })?;
    }
    file.rewind().map_err(io_failed)?;
    Ok(Artifact { file, kind, copied })
}

fn is_ours(metadata: &Metadata) -> bool {
    metadata.uid() == rustix::process::geteuid().as_raw()
}

/// The group may have been given the right to write by a kubelet; the directory is closed to it.
fn is_vouched_for(metadata: &Metadata) -> bool {
    is_ours(metadata) && metadata.mode() & 0o002 == 0 && metadata.nlink() == 1
}

/// Takes back what a kubelet does to every file of a volume with an `fsGroup`: it lets the group
/// write. Whether nobody but the owner, which is us, can write to it.
fn close_to_others(file: &File) -> std::io::Result<bool> {
    let can_others_write = || Ok(file.metadata()?.mode() & 0o022 != 0);
    if can_others_write()? {
        // Some file systems have no modes, or cannot be written here.
        let _ = rustix::fs::fchmod(file, Mode::RUSR | Mode::WUSR);
        return can_others_write().map(|can| !can);
    }
    Ok(true)
}

/// Copies of artifacts that must not be mapped where they lie.
#[cfg(target_os = "linux")]
mod in_memory {
    use std::fs::File;
    use std::io;

    use rustix::fs::{MemfdFlags, StatVfsMountFlags, fstatvfs, memfd_create};

    /// Whether the system refuses to map code from there.
    pub(super) fn is_needed(file: &File) -> bool {
        fstatvfs(file).is_ok_and(|system| system.f_flag.contains(StatVfsMountFlags::NOEXEC))
    }

    /// A file without a name. It takes as much memory as it is long, however often it is mapped.
    pub(super) fn copy(file: &mut File) -> io::Result<File> {
        let create = |flags| memfd_create("wasm-artifact", MemfdFlags::CLOEXEC | flags);
        // It forbids to start it as a program, not to map it. Some hosts refuse a file without it;
        // kernels before 6.3 do not know it.
        let created = create(MemfdFlags::NOEXEC_SEAL).or_else(|_| create(MemfdFlags::empty()));
        let mut copy = File::from(created?);
        io::copy(file, &mut copy)?;
        Ok(copy)
    }
}

#[cfg(not(target_os = "linux"))]
mod in_memory {
    use std::fs::File;
    use std::io;

    pub(super) fn is_needed(_: &File) -> bool {
        false
    }

    pub(super) fn copy(_: &mut File) -> io::Result<File> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

fn stale(reason: &str) -> LoadError {
    LoadError::Stale(reason.to_owned())
}

struct Trailer {
    kind: ModuleKind,
    length: u64,
    mac: [u8; MAC_BYTES],
}

/// `None` when the file does not end in a trailer of its own length.
fn read_trailer(file: &mut File, size: u64) -> std::io::Result<Option<Trailer>> {
    let Some(length) = size.checked_sub(TRAILER_BYTES as u64) else {
        return Ok(None);
    };
    let mut trailer = [0; TRAILER_BYTES];
    file.seek(SeekFrom::Start(length))?;
    file.read_exact(&mut trailer)?;
    let (magic, rest) = trailer.split_at(MAGIC.len());
    let (tag, rest) = rest.split_at(1);
    let (stored, rest) = rest.split_at(8);
    let mut mac = [0; MAC_BYTES];
    mac.copy_from_slice(rest);
    let complete = magic == MAGIC && stored == length.to_le_bytes();
    let kind = ModuleKind::from_tag(tag[0]).filter(|_| complete);
    Ok(kind.map(|kind| Trailer { kind, length, mac }))
}

fn mac_of(
    file: &mut File,
    length: u64,
    key: &ArtifactKey,
    kind: ModuleKind,
    digest: &str,
) -> std::io::Result<Hmac<Sha256>> {
    let mut mac = Hmac::<Sha256>::new_from_slice(&key.0)
        .map_err(|error| std::io::Error::other(error.to_string()))?;
    mac.update(MAGIC);
    mac.update(&[kind.tag()]);
    mac.update(digest.as_bytes());
    mac.update(&[0]);
    mac.update(&length.to_le_bytes());
    file.rewind()?;
    let mut reader = file.take(length);
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        match reader.read(&mut chunk)? {
            0 => break,
            read => mac.update(&chunk[..read]),
        }
    }
    page_cache::deactivate(file, length);
    Ok(mac)
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    const DIGEST: &str = "sha256:00";

    struct Fixture(std::path::PathBuf);

    impl Fixture {
        fn new(name: &str) -> Self {
            let path =
                std::env::temp_dir().join(format!("wasmfn-artifact-{name}-{}", std::process::id()));
            let written = path.with_extension("tmp");
            std::fs::write(&written, vec![7; 3 << 20]).unwrap();
            std::fs::set_permissions(&written, Permissions::from_mode(0o600)).unwrap();
            seal(&written, &path, &key(), ModuleKind::Component, DIGEST).unwrap();
            Self(path)
        }

        fn open(
            &self,
            key: &ArtifactKey,
            trust: Trust,
            digest: &str,
        ) -> Result<Artifact, LoadError> {
            open(&self.0, key, trust, digest)
        }

        fn set_mode(&self, mode: u32) {
            std::fs::set_permissions(&self.0, Permissions::from_mode(mode)).unwrap();
        }

        fn mode(&self) -> u32 {
            std::fs::metadata(&self.0).unwrap().mode() & 0o777
        }
    }

    impl Drop for Fixture {
        fn drop(&mut self) {
            let _ = std::fs::remove_file(&self.0);
        }
    }

    fn key() -> ArtifactKey {
        ArtifactKey::new(vec![1; 32])
    }

    fn is_stale<T>(result: Result<T, LoadError>) -> bool {
        matches!(result, Err(LoadError::Stale(_)))
    }

    #[test]
    fn opens_what_it_sealed_and_nothing_else() {
        let fixture = Fixture::new("sealed");

        assert_eq!(
            fixture.open(&key(), Trust::Key, DIGEST).unwrap().kind,
            ModuleKind::Component
        );
        assert!(is_stale(fixture.open(
            &ArtifactKey::new(vec![2; 32]),
            Trust::Key,
            DIGEST
        )));
        assert!(is_stale(fixture.open(&key(), Trust::Key, "sha256:01")));
        assert!(matches!(
            open(Path::new("/nonexistent"), &key(), Trust::Key, DIGEST),
            Err(LoadError::Absent(_))
        ));
    }

    #[test]
    fn a_key_decides_whatever_the_mode_is_and_the_mode_is_taken_back() {
        let fixture = Fixture::new("mode");
        for mode in [0o660, 0o666] {
            fixture.set_mode(mode);

            let artifact = fixture.open(&key(), Trust::Key, DIGEST).unwrap();

            assert_eq!(artifact.copied, None);
            assert_eq!(fixture.mode(), 0o600);
        }
    }

    #[test]
    fn what_its_owner_could_change_later_is_copied_before_it_is_verified() {
        let fixture = Fixture::new("owner");
        // Takes root.
        if std::os::unix::fs::chown(&fixture.0, Some(4_000_001), None).is_err() {
            return;
        }

        let mut artifact = fixture.open(&key(), Trust::Key, DIGEST).unwrap();
        let sealed = std::fs::read(&fixture.0).unwrap();
        std::fs::write(&fixture.0, "something else").unwrap();

        assert!(artifact.copied.is_some());
        let mut copied = Vec::new();
        artifact.file.read_to_end(&mut copied).unwrap();
        assert!(copied == sealed);
        std::fs::write(&fixture.0, &sealed[1..]).unwrap();
        assert!(is_stale(fixture.open(&key(), Trust::Key, DIGEST)));
    }

    #[test]
    fn seals_what_a_kubelet_opened_to_the_group_meanwhile() {
        let fixture = Fixture::new("group");
        let written = fixture.0.with_extension("tmp");
        std::fs::write(&written, [7; 9]).unwrap();
        std::fs::set_permissions(&written, Permissions::from_mode(0o660)).unwrap();

        seal(&written, &fixture.0, &key(), ModuleKind::Core, DIGEST).unwrap();

        assert_eq!(fixture.mode(), 0o600);
        assert!(fixture.open(&key(), Trust::Key, DIGEST).is_ok());
    }

    #[test]
    fn any_changed_byte_makes_it_stale() {
        let fixture = Fixture::new("changed");
        let sealed = std::fs::read(&fixture.0).unwrap();
        for at in [
            0,
            3 << 19,
            (3 << 20) - 1,
            3 << 20,
            (3 << 20) + 7,
            (3 << 20) + 8,
            sealed.len() - 1,
        ] {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            std::fs::write(&fixture.0, changed).unwrap();
            assert!(
                is_stale(fixture.open(&key(), Trust::Key, DIGEST)),
                "byte {at}"
            );
        }
    }

    #[test]
    fn a_trusted_directory_still_needs_whole_files_of_ours() {
        let fixture = Fixture::new("trusted");
        let other = ArtifactKey::new(vec![2; 32]);
        assert!(fixture.open(&other, Trust::Directory, DIGEST).is_ok());

        let sealed = std::fs::read(&fixture.0).unwrap();
        std::fs::write(&fixture.0, &sealed[..sealed.len() - 1]).unwrap();
        assert!(is_stale(fixture.open(&other, Trust::Directory, DIGEST)));

        std::fs::write(&fixture.0, &sealed).unwrap();
        fixture.set_mode(0o666);
        assert!(is_stale(fixture.open(&other, Trust::Directory, DIGEST)));
        // A later process must be able to tell, too.
        assert_eq!(fixture.mode(), 0o666);

        fixture.set_mode(0o660);
        assert!(fixture.open(&other, Trust::Directory, DIGEST).is_ok());
        assert_eq!(fixture.mode(), 0o600);
    }
}
