//! WASI preview 1 over the files of a run. What is no file stays wasmtime's affair, and without a
//! private `/tmp` so does all but the root.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use wasmtime::{Error as Trap, Linker};
use wasmtime_wasi::p1::types::{
    Advice, CiovecArray, Clockid, Dircookie, Dirent, Errno, Error, Event, Exitcode, Fd, Fdflags,
    Fdstat, Filedelta, Filesize, Filestat, Filetype, Fstflags, IovecArray, Lookupflags, Oflags,
    Prestat, PrestatDir, Riflags, Rights, Roflags, Sdflags, Siflags, Signal, Size, Subscription,
    Timestamp, Whence,
};
use wasmtime_wasi::p1::wasi_snapshot_preview1::{self, WasiSnapshotPreview1};
use wasmtime_wasi::p2::bindings::filesystem::types::OpenFlags;
use wiggle::{GuestMemory, GuestPtr, GuestType as _};

use super::tree::{Id, Stat, Times};
use super::{Files, Open};
use crate::state::RunState;

/// The first descriptor after standard input, output and error.
const ROOT_FD: u32 = 3;
const MAX_OPEN: u32 = 1_024;
/// What one call reads or writes at most; the guest goes on with the rest.
const MAX_BUFFERS: usize = 1_024;

type Result<T> = std::result::Result<T, Error>;

/// Links all of preview 1.
///
/// # Errors
///
/// Only when two definitions clash.
pub(crate) fn add_to_core(linker: &mut Linker<RunState>) -> wasmtime::Result<()> {
    wasi_snapshot_preview1::add_to_linker(linker, |state| state)
}

/// What a guest has opened, the root included. Empty without a private `/tmp`.
#[derive(Default)]
pub(crate) struct Descriptors(BTreeMap<u32, Descriptor>);

struct Descriptor {
    open: Open,
    at: u64,
    appends: bool,
}

impl Descriptors {
    pub(crate) fn new(files: Option<&Files>) -> Self {
        let root = files.map(|files| (ROOT_FD, Descriptor::new(files.root(), false)));
        Self(root.into_iter().collect())
    }

    fn get(&mut self, fd: Fd) -> Option<&mut Descriptor> {
        self.0.get_mut(&fd.into())
    }

    /// The directory that a path begins at.
    fn base(&self, fd: Fd) -> Result<&Open> {
        // Who looks for an optional file wants to hear nothing else.
        if self.0.is_empty() {
            return Err(Errno::Noent.into());
        }
        let descriptor = self.0.get(&fd.into()).ok_or(Errno::Badf)?;
        Ok(&descriptor.open)
    }

    fn push(&mut self, descriptor: Descriptor) -> Result<Fd> {
        let free = (ROOT_FD..ROOT_FD + MAX_OPEN).find(|fd| !self.0.contains_key(fd));
        let fd = free.ok_or(Errno::Mfile)?;
        self.0.insert(fd, descriptor);
        Ok(fd.into())
    }
}

impl Descriptor {
    fn new(open: Open, appends: bool) -> Self {
        Self {
            open,
            at: 0,
            appends,
        }
    }

    fn read(&self, memory: &mut GuestMemory<'_>, buffers: IovecArray, at: u64) -> Result<Size> {
        self.open.check_reads()?;
        let tree = self.open.tree();
        let mut done = 0;
        for buffer in buffers.iter().take(MAX_BUFFERS) {
            let buffer = memory.read(buffer?)?;
            let bytes = memory.as_slice_mut(buffer.buf.as_array(buffer.buf_len))?;
            let bytes = bytes.ok_or(Errno::Notsup)?;
            let read = tree.read(self.open.id, at.saturating_add(done), bytes)?;
            done += read as u64;
            if read < bytes.len() {
                break;
            }
        }
        Ok(Size::try_from(done)?)
    }

    fn write(&self, memory: &GuestMemory<'_>, buffers: CiovecArray, at: u64) -> Result<Size> {
        self.open.check_writes()?;
        let mut tree = self.open.tree();
        let mut done = 0;
        for buffer in buffers.iter().take(MAX_BUFFERS) {
            let buffer = memory.read(buffer?)?;
            let bytes = memory.as_cow(buffer.buf.as_array(buffer.buf_len))?;
            match tree.write(self.open.id, at.saturating_add(done), &bytes) {
                Ok(()) => done += bytes.len() as u64,
                Err(_) if done > 0 => break,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(Size::try_from(done)?)
    }
}

/// Functions that are the same with files and without.
macro_rules! left_to_wasmtime {
    ($($name:ident($($arg:ident: $kind:ty),*) -> $result:ty;)*) => {$(
        fn $name(&mut self, memory: &mut GuestMemory<'_>, $($arg: $kind),*) -> $result {
            self.p1().$name(memory, $($arg),*)
        }
    )*};
}

impl WasiSnapshotPreview1 for RunState {
    fn set_hostcall_fuel(&mut self, fuel: usize) {
        self.p1().set_hostcall_fuel(fuel);
    }

    left_to_wasmtime! {
        args_get(argv: GuestPtr<GuestPtr<u8>>, buffer: GuestPtr<u8>) -> Result<()>;
        args_sizes_get() -> Result<(Size, Size)>;
        environ_get(environ: GuestPtr<GuestPtr<u8>>, buffer: GuestPtr<u8>) -> Result<()>;
        environ_sizes_get() -> Result<(Size, Size)>;
        clock_res_get(id: Clockid) -> Result<Timestamp>;
        clock_time_get(id: Clockid, precision: Timestamp) -> Result<Timestamp>;
        proc_exit(status: Exitcode) -> Trap;
        proc_raise(signal: Signal) -> Result<()>;
        sched_yield() -> Result<()>;
        sock_accept(fd: Fd, flags: Fdflags) -> Result<Fd>;
        sock_recv(fd: Fd, buffers: IovecArray, flags: Riflags) -> Result<(Size, Roflags)>;
        sock_send(fd: Fd, buffers: CiovecArray, flags: Siflags) -> Result<Size>;
        sock_shutdown(fd: Fd, how: Sdflags) -> Result<()>;
    }

    fn random_get(
        &mut self,
        memory: &mut GuestMemory<'_>,
        buffer: GuestPtr<u8>,
        len: Size,
    ) -> Result<()> {
        self.random_calls = self.random_calls.saturating_add(1);
        self.p1().random_get(memory, buffer, len)
    }

    async fn poll_oneoff(
        &mut self,
        memory: &mut GuestMemory<'_>,
        subscriptions: GuestPtr<Subscription>,
        events: GuestPtr<Event>,
        count: Size,
    ) -> Result<Size> {
        self.p1()
            .poll_oneoff(memory, subscriptions, events, count)
            .await
    }

    fn fd_prestat_get(&mut self, _: &mut GuestMemory<'_>, fd: Fd) -> Result<Prestat> {
        if u32::from(fd) != ROOT_FD {
            return Err(Errno::Badf.into());
        }
        Ok(Prestat::Dir(PrestatDir { pr_name_len: 1 }))
    }

    fn fd_prestat_dir_name(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        name: GuestPtr<u8>,
        len: Size,
    ) -> Result<()> {
        if u32::from(fd) != ROOT_FD || len == 0 {
            return Err(Errno::Badf.into());
        }
        Ok(memory.write(name, b'/')?)
    }

    async fn fd_fdstat_get(&mut self, _: &mut GuestMemory<'_>, fd: Fd) -> Result<Fdstat> {
        // C libraries open nothing below a directory without rights.
        let mut rights = Rights::all();
        let mut flags = Fdflags::empty();
        let is_directory = match self.descriptors.get(fd) {
            Some(Descriptor { open, appends, .. }) => {
                let is_directory = open.tree().stat(open.id)?.is_directory;
                rights.set(Rights::FD_READ, open.reads || is_directory);
                rights.set(Rights::FD_WRITE, open.writes || is_directory);
                flags.set(Fdflags::APPEND, *appends);
                is_directory
            }
            None if u32::from(fd) == ROOT_FD && self.files.is_none() => true,
            None => return stdio_stat(fd),
        };
        Ok(Fdstat {
            fs_filetype: type_of(is_directory),
            fs_flags: flags,
            fs_rights_base: rights,
            fs_rights_inheriting: rights,
        })
    }

    fn fd_fdstat_set_flags(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        flags: Fdflags,
    ) -> Result<()> {
        match self.descriptors.get(fd) {
            Some(descriptor) => {
                descriptor.appends = flags.contains(Fdflags::APPEND);
                Ok(())
            }
            None => self.p1().fd_fdstat_set_flags(memory, fd, flags),
        }
    }

    fn fd_fdstat_set_rights(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        base: Rights,
        inheriting: Rights,
    ) -> Result<()> {
        match self.descriptors.get(fd) {
            Some(_) => Ok(()),
            None => self.p1().fd_fdstat_set_rights(memory, fd, base, inheriting),
        }
    }

    async fn fd_advise(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        at: Filesize,
        len: Filesize,
        advice: Advice,
    ) -> Result<()> {
        match self.descriptors.get(fd) {
            Some(_) => Ok(()),
            None => self.p1().fd_advise(memory, fd, at, len, advice).await,
        }
    }

    fn fd_allocate(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        at: Filesize,
        len: Filesize,
    ) -> Result<()> {
        let Some(Descriptor { open, .. }) = self.descriptors.get(fd) else {
            return self.p1().fd_allocate(memory, fd, at, len);
        };
        open.check_writes()?;
        let end = at.checked_add(len).ok_or(Errno::Fbig)?;
        let mut tree = open.tree();
        if end > tree.stat(open.id)?.size {
            tree.resize(open.id, end)?;
        }
        Ok(())
    }

    async fn fd_close(&mut self, memory: &mut GuestMemory<'_>, fd: Fd) -> Result<()> {
        match self.descriptors.0.remove(&fd.into()) {
            Some(_) => Ok(()),
            None => self.p1().fd_close(memory, fd).await,
        }
    }

    async fn fd_renumber(&mut self, memory: &mut GuestMemory<'_>, from: Fd, to: Fd) -> Result<()> {
        match (
            self.descriptors.get(from).is_some(),
            self.descriptors.get(to).is_some(),
        ) {
            (true, true) => {
                if let Some(descriptor) = self.descriptors.0.remove(&from.into()) {
                    self.descriptors.0.insert(to.into(), descriptor);
                }
                Ok(())
            }
            (false, false) => self.p1().fd_renumber(memory, from, to).await,
            // Standard input, output and error are no files.
            _ => Err(Errno::Notsup.into()),
        }
    }

    async fn fd_datasync(&mut self, memory: &mut GuestMemory<'_>, fd: Fd) -> Result<()> {
        match self.descriptors.get(fd) {
            Some(_) => Ok(()),
            None => self.p1().fd_datasync(memory, fd).await,
        }
    }

    async fn fd_sync(&mut self, memory: &mut GuestMemory<'_>, fd: Fd) -> Result<()> {
        match self.descriptors.get(fd) {
            Some(_) => Ok(()),
            None => self.p1().fd_sync(memory, fd).await,
        }
    }

    async fn fd_filestat_get(&mut self, memory: &mut GuestMemory<'_>, fd: Fd) -> Result<Filestat> {
        match self.descriptors.get(fd) {
            Some(Descriptor { open, .. }) => Ok(filestat(&open.tree().stat(open.id)?)),
            None => self.p1().fd_filestat_get(memory, fd).await,
        }
    }

    async fn fd_filestat_set_size(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        size: Filesize,
    ) -> Result<()> {
        let Some(Descriptor { open, .. }) = self.descriptors.get(fd) else {
            return self.p1().fd_filestat_set_size(memory, fd, size).await;
        };
        open.check_writes()?;
        Ok(open.tree().resize(open.id, size)?)
    }

    async fn fd_filestat_set_times(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        accessed: Timestamp,
        modified: Timestamp,
        flags: Fstflags,
    ) -> Result<()> {
        let Some(Descriptor { open, .. }) = self.descriptors.get(fd) else {
            return self
                .p1()
                .fd_filestat_set_times(memory, fd, accessed, modified, flags)
                .await;
        };
        set_times(open, open.id, [accessed, modified], flags)
    }

    async fn fd_read(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        buffers: IovecArray,
    ) -> Result<Size> {
        let Some(descriptor) = self.descriptors.get(fd) else {
            return self.p1().fd_read(memory, fd, buffers).await;
        };
        let len = descriptor.read(memory, buffers, descriptor.at)?;
        descriptor.at += u64::from(len);
        Ok(len)
    }

    async fn fd_pread(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        buffers: IovecArray,
        at: Filesize,
    ) -> Result<Size> {
        match self.descriptors.get(fd) {
            Some(descriptor) => descriptor.read(memory, buffers, at),
            None => self.p1().fd_pread(memory, fd, buffers, at).await,
        }
    }

    async fn fd_write(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        buffers: CiovecArray,
    ) -> Result<Size> {
        let Some(descriptor) = self.descriptors.get(fd) else {
            return self.p1().fd_write(memory, fd, buffers).await;
        };
        if descriptor.appends {
            descriptor.at = descriptor.open.size()?;
        }
        let len = descriptor.write(memory, buffers, descriptor.at)?;
        descriptor.at += u64::from(len);
        Ok(len)
    }

    async fn fd_pwrite(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        buffers: CiovecArray,
        at: Filesize,
    ) -> Result<Size> {
        match self.descriptors.get(fd) {
            Some(descriptor) => descriptor.write(memory, buffers, at),
            None => self.p1().fd_pwrite(memory, fd, buffers, at).await,
        }
    }

    async fn fd_seek(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        offset: Filedelta,
        whence: Whence,
    ) -> Result<Filesize> {
        let Some(descriptor) = self.descriptors.get(fd) else {
            return self.p1().fd_seek(memory, fd, offset, whence).await;
        };
        descriptor.open.check_file()?;
        let from = match whence {
            Whence::Set => 0,
            Whence::Cur => descriptor.at,
            Whence::End => descriptor.open.size()?,
        };
        descriptor.at = from.checked_add_signed(offset).ok_or(Errno::Inval)?;
        Ok(descriptor.at)
    }

    fn fd_tell(&mut self, memory: &mut GuestMemory<'_>, fd: Fd) -> Result<Filesize> {
        match self.descriptors.get(fd) {
            Some(descriptor) => Ok(descriptor.at),
            None => self.p1().fd_tell(memory, fd),
        }
    }

    async fn fd_readdir(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        buffer: GuestPtr<u8>,
        len: Size,
        cookie: Dircookie,
    ) -> Result<Size> {
        match self.descriptors.get(fd) {
            Some(Descriptor { open, .. }) => list(open, memory, buffer, len, cookie),
            None => self.p1().fd_readdir(memory, fd, buffer, len, cookie).await,
        }
    }

    async fn path_create_directory(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        path: GuestPtr<str>,
    ) -> Result<()> {
        let base = self.descriptors.base(fd)?;
        let path = memory.as_cow_str(path)?;
        Ok(base.tree().create_directory(base.id, &path)?)
    }

    async fn path_filestat_get(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        _: Lookupflags,
        path: GuestPtr<str>,
    ) -> Result<Filestat> {
        let base = self.descriptors.base(fd)?;
        let path = memory.as_cow_str(path)?;
        let tree = base.tree();
        Ok(filestat(&tree.stat(tree.find_at(base.id, &path)?)?))
    }

    async fn path_filestat_set_times(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        _: Lookupflags,
        path: GuestPtr<str>,
        accessed: Timestamp,
        modified: Timestamp,
        flags: Fstflags,
    ) -> Result<()> {
        let base = self.descriptors.base(fd)?;
        let path = memory.as_cow_str(path)?;
        let id = base.tree().find_at(base.id, &path)?;
        set_times(base, id, [accessed, modified], flags)
    }

    async fn path_link(
        &mut self,
        _: &mut GuestMemory<'_>,
        fd: Fd,
        _: Lookupflags,
        _: GuestPtr<str>,
        _: Fd,
        _: GuestPtr<str>,
    ) -> Result<()> {
        Err(self.descriptors.base(fd)?.deny_link().into())
    }

    async fn path_open(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        _: Lookupflags,
        path: GuestPtr<str>,
        open_flags: Oflags,
        rights: Rights,
        _: Rights,
        flags: Fdflags,
    ) -> Result<Fd> {
        let base = self.descriptors.base(fd)?;
        let path = memory.as_cow_str(path)?;
        let open = base.open_at(
            &path,
            OpenFlags::from(open_flags),
            rights.contains(Rights::FD_READ),
            rights.contains(Rights::FD_WRITE),
        )?;
        let appends = flags.contains(Fdflags::APPEND);
        self.descriptors.push(Descriptor::new(open, appends))
    }

    async fn path_readlink(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        path: GuestPtr<str>,
        _: GuestPtr<u8>,
        _: Size,
    ) -> Result<Size> {
        let base = self.descriptors.base(fd)?;
        let path = memory.as_cow_str(path)?;
        base.tree().find_at(base.id, &path)?;
        // There are no links.
        Err(Errno::Inval.into())
    }

    async fn path_remove_directory(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        path: GuestPtr<str>,
    ) -> Result<()> {
        let base = self.descriptors.base(fd)?;
        let path = memory.as_cow_str(path)?;
        Ok(base.tree().remove_directory(base.id, &path)?)
    }

    async fn path_rename(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        path: GuestPtr<str>,
        to_fd: Fd,
        to_path: GuestPtr<str>,
    ) -> Result<()> {
        let base = self.descriptors.base(fd)?;
        let to = self.descriptors.base(to_fd)?;
        let path = memory.as_cow_str(path)?;
        let to_path = memory.as_cow_str(to_path)?;
        Ok(base.tree().rename(base.id, &path, to.id, &to_path)?)
    }

    async fn path_symlink(
        &mut self,
        _: &mut GuestMemory<'_>,
        _: GuestPtr<str>,
        fd: Fd,
        _: GuestPtr<str>,
    ) -> Result<()> {
        Err(self.descriptors.base(fd)?.deny_link().into())
    }

    async fn path_unlink_file(
        &mut self,
        memory: &mut GuestMemory<'_>,
        fd: Fd,
        path: GuestPtr<str>,
    ) -> Result<()> {
        let base = self.descriptors.base(fd)?;
        let path = memory.as_cow_str(path)?;
        Ok(base.tree().remove_file(base.id, &path)?)
    }
}

/// Standard libraries ask at every start, and most modules never print.
fn stdio_stat(fd: Fd) -> Result<Fdstat> {
    let rights = match u32::from(fd) {
        0 => Rights::FD_READ,
        1 | 2 => Rights::FD_WRITE,
        _ => return Err(Errno::Badf.into()),
    };
    Ok(Fdstat {
        fs_filetype: Filetype::Unknown,
        fs_flags: Fdflags::empty(),
        fs_rights_base: rights,
        fs_rights_inheriting: rights,
    })
}

/// Fills `buffer` with the entries after `cookie`; the last one may be cut off, and is asked for again.
fn list(
    directory: &Open,
    memory: &mut GuestMemory<'_>,
    buffer: GuestPtr<u8>,
    len: Size,
    cookie: Dircookie,
) -> Result<Size> {
    let tree = directory.tree();
    let mut done = 0;
    let mut last = cookie;
    while done < len {
        let (name, id, is_directory) = match last {
            // The numbers that no file has.
            0 => (".".to_owned(), 1, true),
            1 => ("..".to_owned(), 2, true),
            _ => match tree.entry_after(directory.id, last)? {
                Some(entry) => (entry.name, entry.id, entry.is_directory),
                None => break,
            },
        };
        last = id;
        let mut entry = vec![0; Dirent::guest_size() as usize];
        entry[..8].copy_from_slice(&id.to_le_bytes());
        entry[8..16].copy_from_slice(&id.to_le_bytes());
        entry[16..20].copy_from_slice(&Size::try_from(name.len())?.to_le_bytes());
        entry[20] = type_of(is_directory) as u8;
        entry.extend_from_slice(name.as_bytes());
        let part = Size::try_from(entry.len())?.min(len - done);
        memory.copy_from_slice(&entry[..part as usize], buffer.add(done)?.as_array(part))?;
        done += part;
    }
    Ok(done)
}

fn set_times(open: &Open, id: Id, new: [Timestamp; 2], flags: Fstflags) -> Result<()> {
    let mut tree = open.tree();
    let old = tree.stat(id)?.times;
    let [accessed, modified] = new;
    let times = Times {
        accessed: time(
            flags.contains(Fstflags::ATIM),
            flags.contains(Fstflags::ATIM_NOW),
            accessed,
            old.accessed,
        )?,
        modified: time(
            flags.contains(Fstflags::MTIM),
            flags.contains(Fstflags::MTIM_NOW),
            modified,
            old.modified,
        )?,
    };
    Ok(tree.set_times(id, times)?)
}

fn time(is_set: bool, is_now: bool, new: Timestamp, old: SystemTime) -> Result<SystemTime> {
    match (is_set, is_now) {
        (true, true) => Err(Errno::Inval.into()),
        (true, false) => Ok(UNIX_EPOCH + Duration::from_nanos(new)),
        (false, true) => Ok(SystemTime::now()),
        (false, false) => Ok(old),
    }
}

fn filestat(stat: &Stat) -> Filestat {
    let nanos = |time: SystemTime| {
        let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        Timestamp::try_from(since.as_nanos()).unwrap_or(Timestamp::MAX)
    };
    Filestat {
        dev: 1,
        ino: stat.id,
        filetype: type_of(stat.is_directory),
        nlink: 1,
        size: stat.size,
        atim: nanos(stat.times.accessed),
        mtim: nanos(stat.times.modified),
        ctim: nanos(stat.times.modified),
    }
}

fn type_of(is_directory: bool) -> Filetype {
    if is_directory {
        Filetype::Directory
    } else {
        Filetype::RegularFile
    }
}
