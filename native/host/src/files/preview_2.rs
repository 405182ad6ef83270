//! `wasi:filesystem` 0.2 over the files of a run.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use wasmtime::component::{HasSelf, Linker, Resource, ResourceTableError};
use wasmtime::{Error, Result};
use wasmtime_wasi::WasiView as _;
use wasmtime_wasi::p2::bindings::clocks::wall_clock::Datetime;
use wasmtime_wasi::p2::bindings::filesystem::{preopens, types};
use wasmtime_wasi::p2::{DynInputStream, DynOutputStream, FsError, FsResult};

use types::{
    Advice, Descriptor, DescriptorFlags, DescriptorStat, DescriptorType, DirectoryEntry,
    DirectoryEntryStream, ErrorCode, MetadataHashValue, NewTimestamp, OpenFlags, PathFlags,
};

use super::stream::{Reader, Writer};
use super::tree::{Id, Stat, Times};
use super::{CHUNK_BYTES, Files, Open};
use crate::state::RunState;

/// Replaces what WASI 0.2 has for files.
///
/// # Errors
///
/// Never, as long as the linker allows shadowing.
pub(crate) fn add_to_component(linker: &mut Linker<RunState>) -> Result<()> {
    preopens::add_to_linker::<RunState, HasSelf<RunState>>(linker, |state| state)?;
    types::add_to_linker::<RunState, HasSelf<RunState>>(linker, |state| state)
}

/// A directory that is being listed.
struct Listing {
    directory: Open,
    last: Id,
}

/// Numbers in the table are the same for all types; behind these are not wasmtime's own.
fn ours<T: 'static, U: 'static>(resource: &Resource<T>) -> Resource<U> {
    Resource::new_borrow(resource.rep())
}

impl RunState {
    fn opened(&mut self, fd: &Resource<Descriptor>) -> Result<&Open, ResourceTableError> {
        self.ctx().table.get(&ours::<_, Open>(fd))
    }

    fn push_open(&mut self, open: Open) -> Result<Resource<Descriptor>, ResourceTableError> {
        let open = self.ctx().table.push(open)?;
        Ok(Resource::new_own(open.rep()))
    }
}

impl preopens::Host for RunState {
    fn get_directories(&mut self) -> Result<Vec<(Resource<Descriptor>, String)>> {
        let root = self.files.clone().unwrap_or_else(Files::bare).root();
        Ok(vec![(self.push_open(root)?, "/".to_owned())])
    }
}

impl types::Host for RunState {
    fn convert_error_code(&mut self, error: FsError) -> Result<ErrorCode> {
        error.downcast()
    }

    fn filesystem_error_code(&mut self, error: Resource<Error>) -> Result<Option<ErrorCode>> {
        let error = self.ctx().table.get(&error)?;
        Ok(error.downcast_ref::<ErrorCode>().copied())
    }
}

impl types::HostDescriptor for RunState {
    async fn advise(
        &mut self,
        fd: Resource<Descriptor>,
        _: u64,
        _: u64,
        _: Advice,
    ) -> FsResult<()> {
        self.opened(&fd)?;
        Ok(())
    }

    async fn sync_data(&mut self, fd: Resource<Descriptor>) -> FsResult<()> {
        self.opened(&fd)?;
        Ok(())
    }

    async fn sync(&mut self, fd: Resource<Descriptor>) -> FsResult<()> {
        self.opened(&fd)?;
        Ok(())
    }

    async fn get_flags(&mut self, fd: Resource<Descriptor>) -> FsResult<DescriptorFlags> {
        let open = self.opened(&fd)?;
        let given = |flag, is_given: bool| {
            if is_given {
                flag
            } else {
                DescriptorFlags::empty()
            }
        };
        Ok(given(DescriptorFlags::READ, open.reads) | given(DescriptorFlags::WRITE, open.writes))
    }

    async fn get_type(&mut self, fd: Resource<Descriptor>) -> FsResult<DescriptorType> {
        let open = self.opened(&fd)?;
        let stat = open.tree().stat(open.id)?;
        Ok(type_of(stat.is_directory))
    }

    async fn set_size(&mut self, fd: Resource<Descriptor>, size: u64) -> FsResult<()> {
        let open = self.opened(&fd)?;
        open.check_writes()?;
        Ok(open.tree().resize(open.id, size)?)
    }

    async fn set_times(
        &mut self,
        fd: Resource<Descriptor>,
        accessed: NewTimestamp,
        modified: NewTimestamp,
    ) -> FsResult<()> {
        let open = self.opened(&fd)?;
        Ok(open.set_times(open.id, accessed, modified)?)
    }

    async fn read(
        &mut self,
        fd: Resource<Descriptor>,
        len: u64,
        at: u64,
    ) -> FsResult<(Vec<u8>, bool)> {
        let open = self.opened(&fd)?;
        open.check_reads()?;
        let len = usize::try_from(len).unwrap_or(usize::MAX);
        let mut bytes = vec![0; len.min(CHUNK_BYTES)];
        let read = open.tree().read(open.id, at, &mut bytes)?;
        bytes.truncate(read);
        Ok((bytes, read == 0 && len != 0))
    }

    async fn write(&mut self, fd: Resource<Descriptor>, bytes: Vec<u8>, at: u64) -> FsResult<u64> {
        let open = self.opened(&fd)?;
        open.check_writes()?;
        open.tree().write(open.id, at, &bytes)?;
        Ok(bytes.len() as u64)
    }

    async fn read_directory(
        &mut self,
        fd: Resource<Descriptor>,
    ) -> FsResult<Resource<DirectoryEntryStream>> {
        let directory = self.opened(&fd)?.clone();
        // Whether it is one.
        directory.tree().entry_after(directory.id, 0)?;
        let listing = self.ctx().table.push(Listing { directory, last: 0 })?;
        Ok(Resource::new_own(listing.rep()))
    }

    async fn create_directory_at(
        &mut self,
        fd: Resource<Descriptor>,
        path: String,
    ) -> FsResult<()> {
        let base = self.opened(&fd)?;
        Ok(base.tree().create_directory(base.id, &path)?)
    }

    async fn stat(&mut self, fd: Resource<Descriptor>) -> FsResult<DescriptorStat> {
        let open = self.opened(&fd)?;
        let stat = open.tree().stat(open.id)?;
        Ok(descriptor_stat(&stat))
    }

    async fn stat_at(
        &mut self,
        fd: Resource<Descriptor>,
        _: PathFlags,
        path: String,
    ) -> FsResult<DescriptorStat> {
        let base = self.opened(&fd)?;
        let tree = base.tree();
        let stat = tree.stat(tree.find_at(base.id, &path)?)?;
        Ok(descriptor_stat(&stat))
    }

    async fn set_times_at(
        &mut self,
        fd: Resource<Descriptor>,
        _: PathFlags,
        path: String,
        accessed: NewTimestamp,
        modified: NewTimestamp,
    ) -> FsResult<()> {
        let base = self.opened(&fd)?;
        let id = base.tree().find_at(base.id, &path)?;
        Ok(base.set_times(id, accessed, modified)?)
    }

    async fn link_at(
        &mut self,
        fd: Resource<Descriptor>,
        _: PathFlags,
        _: String,
        _: Resource<Descriptor>,
        _: String,
    ) -> FsResult<()> {
        Err(self.opened(&fd)?.deny_link().into())
    }

    async fn open_at(
        &mut self,
        fd: Resource<Descriptor>,
        _: PathFlags,
        path: String,
        open_flags: OpenFlags,
        flags: DescriptorFlags,
    ) -> FsResult<Resource<Descriptor>> {
        let writes = flags.contains(DescriptorFlags::WRITE);
        let reads = flags.contains(DescriptorFlags::READ);
        let open = self
            .opened(&fd)?
            .open_at(&path, open_flags, reads, writes)?;
        Ok(self.push_open(open)?)
    }

    fn drop(&mut self, fd: Resource<Descriptor>) -> Result<()> {
        self.ctx()
            .table
            .delete(Resource::<Open>::new_own(fd.rep()))?;
        Ok(())
    }

    async fn readlink_at(&mut self, fd: Resource<Descriptor>, path: String) -> FsResult<String> {
        let base = self.opened(&fd)?;
        base.tree().find_at(base.id, &path)?;
        // There are no links.
        Err(ErrorCode::Invalid.into())
    }

    async fn remove_directory_at(
        &mut self,
        fd: Resource<Descriptor>,
        path: String,
    ) -> FsResult<()> {
        let base = self.opened(&fd)?;
        Ok(base.tree().remove_directory(base.id, &path)?)
    }

    async fn rename_at(
        &mut self,
        fd: Resource<Descriptor>,
        path: String,
        to_fd: Resource<Descriptor>,
        to_path: String,
    ) -> FsResult<()> {
        let to = self.opened(&to_fd)?.id;
        let base = self.opened(&fd)?;
        Ok(base.tree().rename(base.id, &path, to, &to_path)?)
    }

    async fn symlink_at(&mut self, fd: Resource<Descriptor>, _: String, _: String) -> FsResult<()> {
        Err(self.opened(&fd)?.deny_link().into())
    }

    async fn unlink_file_at(&mut self, fd: Resource<Descriptor>, path: String) -> FsResult<()> {
        let base = self.opened(&fd)?;
        Ok(base.tree().remove_file(base.id, &path)?)
    }

    fn read_via_stream(
        &mut self,
        fd: Resource<Descriptor>,
        at: u64,
    ) -> FsResult<Resource<DynInputStream>> {
        let file = self.opened(&fd)?.clone();
        file.check_reads()?;
        file.check_file()?;
        let reader: DynInputStream = Box::new(Reader { file, at });
        Ok(self.ctx().table.push(reader)?)
    }

    fn write_via_stream(
        &mut self,
        fd: Resource<Descriptor>,
        at: u64,
    ) -> FsResult<Resource<DynOutputStream>> {
        self.writer(&fd, Some(at))
    }

    fn append_via_stream(
        &mut self,
        fd: Resource<Descriptor>,
    ) -> FsResult<Resource<DynOutputStream>> {
        self.writer(&fd, None)
    }

    async fn is_same_object(
        &mut self,
        a: Resource<Descriptor>,
        b: Resource<Descriptor>,
    ) -> Result<bool> {
        Ok(self.opened(&a)?.id == self.opened(&b)?.id)
    }

    async fn metadata_hash(&mut self, fd: Resource<Descriptor>) -> FsResult<MetadataHashValue> {
        Ok(hash(self.opened(&fd)?.id))
    }

    async fn metadata_hash_at(
        &mut self,
        fd: Resource<Descriptor>,
        _: PathFlags,
        path: String,
    ) -> FsResult<MetadataHashValue> {
        let base = self.opened(&fd)?;
        let id = base.tree().find_at(base.id, &path)?;
        Ok(hash(id))
    }
}

impl types::HostDirectoryEntryStream for RunState {
    async fn read_directory_entry(
        &mut self,
        stream: Resource<DirectoryEntryStream>,
    ) -> FsResult<Option<DirectoryEntry>> {
        let listing = self.ctx().table.get_mut(&ours::<_, Listing>(&stream))?;
        let Listing { directory, last } = listing;
        let entry = directory.tree().entry_after(directory.id, *last)?;
        Ok(entry.map(|entry| {
            *last = entry.id;
            DirectoryEntry {
                type_: type_of(entry.is_directory),
                name: entry.name,
            }
        }))
    }

    fn drop(&mut self, stream: Resource<DirectoryEntryStream>) -> Result<()> {
        self.ctx()
            .table
            .delete(Resource::<Listing>::new_own(stream.rep()))?;
        Ok(())
    }
}

impl RunState {
    fn writer(
        &mut self,
        fd: &Resource<Descriptor>,
        at: Option<u64>,
    ) -> FsResult<Resource<DynOutputStream>> {
        let file = self.opened(fd)?.clone();
        file.check_writes()?;
        let writer: DynOutputStream = Box::new(Writer { file, at });
        Ok(self.ctx().table.push(writer)?)
    }
}

impl Open {
    fn set_times(
        &self,
        id: Id,
        accessed: NewTimestamp,
        modified: NewTimestamp,
    ) -> Result<(), ErrorCode> {
        let mut tree = self.tree();
        let old = tree.stat(id)?.times;
        let times = Times {
            accessed: time(accessed, old.accessed)?,
            modified: time(modified, old.modified)?,
        };
        tree.set_times(id, times)
    }
}

fn time(new: NewTimestamp, old: SystemTime) -> Result<SystemTime, ErrorCode> {
    match new {
        NewTimestamp::NoChange => Ok(old),
        NewTimestamp::Now => Ok(SystemTime::now()),
        NewTimestamp::Timestamp(time) => UNIX_EPOCH
            .checked_add(Duration::from_secs(time.seconds))
            .and_then(|at| at.checked_add(Duration::from_nanos(time.nanoseconds.into())))
            .ok_or(ErrorCode::Overflow),
    }
}

fn datetime(time: SystemTime) -> Datetime {
    let time = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    Datetime {
        seconds: time.as_secs(),
        nanoseconds: time.subsec_nanos(),
    }
}

fn descriptor_stat(stat: &Stat) -> DescriptorStat {
    DescriptorStat {
        type_: type_of(stat.is_directory),
        link_count: 1,
        size: stat.size,
        data_access_timestamp: Some(datetime(stat.times.accessed)),
        data_modification_timestamp: Some(datetime(stat.times.modified)),
        status_change_timestamp: Some(datetime(stat.times.modified)),
    }
}

fn type_of(is_directory: bool) -> DescriptorType {
    if is_directory {
        DescriptorType::Directory
    } else {
        DescriptorType::RegularFile
    }
}

/// What tells files apart.
fn hash(id: Id) -> MetadataHashValue {
    MetadataHashValue {
        lower: id,
        upper: 0,
    }
}
