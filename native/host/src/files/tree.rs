//! The files and directories of one run. There are no links of any kind, so a path leads to one place
//! and never out of the tree.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use wasmtime_wasi::p2::bindings::filesystem::types::{ErrorCode, OpenFlags};

use super::pages::Pages;
use crate::limiter::HeldMemory;

/// All files of a run together, where its memory limit allows as much.
const MAX_BYTES: usize = 64 << 20;
/// Files and directories in `/tmp`.
const MAX_NODES: usize = 1_024;
const MAX_NAME_BYTES: usize = 255;
const MAX_PATH_BYTES: usize = 4_096;

const TOO_MANY_BYTES: &str = "/tmp is full: it holds 64 MiB, and at most half of the memory limit";
const TOO_MANY_NODES: &str = "/tmp is full: it holds 1,024 files and directories";

type Result<T> = std::result::Result<T, ErrorCode>;

/// A file or directory. Numbers only grow, and 1 and 2 are free for `.` and `..` where a guest goes
/// through a directory by numbers.
pub(super) type Id = u64;
pub(super) const ROOT: Id = 3;
const TMP: Id = 4;

pub(super) struct Tree {
    nodes: BTreeMap<Id, Node>,
    next: Id,
    /// `None` where nothing was granted: then there is the root, and nothing is in it.
    space: Option<Space>,
    /// The first limit that an operation reached, and that a pod's `/tmp` does not have.
    pub(super) denial: Option<&'static str>,
}

/// What the files may take.
struct Space {
    limit_bytes: usize,
    used_bytes: usize,
    memory: Arc<HeldMemory>,
}

struct Node {
    content: Content,
    parent: Id,
    /// `None` once it is deleted. It is kept while it is open.
    name: Option<String>,
    open: usize,
    times: Times,
}

enum Content {
    File(Pages),
    Directory(BTreeMap<String, Id>),
}

#[derive(Clone, Copy)]
pub(super) struct Times {
    pub(super) accessed: SystemTime,
    pub(super) modified: SystemTime,
}

impl Times {
    fn now() -> Self {
        let now = SystemTime::now();
        Self {
            accessed: now,
            modified: now,
        }
    }
}

pub(super) struct Stat {
    pub(super) id: Id,
    pub(super) is_directory: bool,
    pub(super) size: u64,
    pub(super) times: Times,
}

/// An entry of a directory.
pub(super) struct Entry {
    pub(super) id: Id,
    pub(super) name: String,
    pub(super) is_directory: bool,
}

/// Where a path leads.
struct Place<'a> {
    directory: Id,
    /// `None` stands for the directory itself.
    name: Option<&'a str>,
    /// As a slash at the end says.
    is_directory: bool,
}

impl Tree {
    /// An empty root.
    pub(super) fn bare() -> Self {
        Self {
            nodes: BTreeMap::from([(
                ROOT,
                Node::new(Content::Directory(BTreeMap::new()), ROOT, "/"),
            )]),
            next: TMP,
            space: None,
            denial: None,
        }
    }

    /// A root with an empty `/tmp`, whose files take their bytes from `memory`.
    pub(super) fn with_tmp(memory: Arc<HeldMemory>) -> Self {
        let mut tree = Self::bare();
        tree.space = Some(Space {
            // The module has to be left the memory to go on with when its files fill theirs.
            limit_bytes: MAX_BYTES.min(memory.limit_bytes() / 2),
            used_bytes: 0,
            memory,
        });
        tree.insert(ROOT, "tmp", Content::Directory(BTreeMap::new()));
        tree
    }

    /// Keeps a file or directory, also when it is deleted, until [`Tree::release`].
    pub(super) fn hold(&mut self, id: Id) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.open += 1;
        }
    }

    pub(super) fn release(&mut self, id: Id) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.open = node.open.saturating_sub(1);
        }
        self.forget(id);
    }

    /// Finds or makes what is to be opened.
    pub(super) fn open(
        &mut self,
        base: Id,
        path: &str,
        flags: OpenFlags,
        writes: bool,
    ) -> Result<Id> {
        let place = self.place(base, path)?;
        let creates = flags.contains(OpenFlags::CREATE);
        match self.find(&place) {
            Err(ErrorCode::NoEntry) if creates => {
                if place.is_directory || flags.contains(OpenFlags::DIRECTORY) {
                    return Err(ErrorCode::Invalid);
                }
                self.add(&place, Content::File(Pages::default()))
            }
            Err(error) => Err(error),
            Ok(_) if creates && flags.contains(OpenFlags::EXCLUSIVE) => Err(ErrorCode::Exist),
            Ok(id) => {
                let truncates = flags.contains(OpenFlags::TRUNCATE);
                if self.is_directory(id) {
                    if writes || truncates {
                        return Err(ErrorCode::IsDirectory);
                    }
                } else if flags.contains(OpenFlags::DIRECTORY) {
                    return Err(ErrorCode::NotDirectory);
                } else if truncates {
                    self.resize(id, 0)?;
                }
                Ok(id)
            }
        }
    }

    pub(super) fn create_directory(&mut self, base: Id, path: &str) -> Result<()> {
        let place = self.place(base, path)?;
        match self.find(&place) {
            Err(ErrorCode::NoEntry) => {
                self.add(&place, Content::Directory(BTreeMap::new()))?;
                Ok(())
            }
            Err(error) => Err(error),
            Ok(_) => Err(ErrorCode::Exist),
        }
    }

    pub(super) fn remove_directory(&mut self, base: Id, path: &str) -> Result<()> {
        let place = self.place(base, path)?;
        let id = self.find(&place)?;
        if !self.entries_of(id)?.is_empty() {
            return Err(ErrorCode::NotEmpty);
        }
        self.remove(&place, id)
    }

    pub(super) fn remove_file(&mut self, base: Id, path: &str) -> Result<()> {
        let place = self.place(base, path)?;
        let id = self.find(&place)?;
        if self.is_directory(id) {
            return Err(ErrorCode::IsDirectory);
        }
        self.remove(&place, id)
    }

    pub(super) fn rename(
        &mut self,
        base: Id,
        path: &str,
        to_base: Id,
        to_path: &str,
    ) -> Result<()> {
        let from = self.place(base, path)?;
        let to = self.place(to_base, to_path)?;
        let id = self.find(&from)?;
        let (Some(from_name), Some(to_name)) = (from.name, to.name) else {
            return Err(ErrorCode::Busy);
        };
        self.check_writable(from.directory)?;
        self.check_writable(to.directory)?;
        let is_directory = self.is_directory(id);
        if is_directory && self.is_within(to.directory, id) {
            return Err(ErrorCode::Invalid);
        }
        match self.find(&to) {
            Err(ErrorCode::NoEntry) if to.is_directory && !is_directory => {
                return Err(ErrorCode::NotDirectory);
            }
            Err(ErrorCode::NoEntry) => {}
            Err(error) => return Err(error),
            Ok(other) if other == id => return Ok(()),
            Ok(other) => {
                match (is_directory, self.is_directory(other)) {
                    (false, true) => return Err(ErrorCode::IsDirectory),
                    (true, false) => return Err(ErrorCode::NotDirectory),
                    (true, true) if !self.entries_of(other)?.is_empty() => {
                        return Err(ErrorCode::NotEmpty);
                    }
                    _ => {}
                }
                self.remove(&to, other)?;
            }
        }
        self.entries_of_mut(from.directory)?.remove(from_name);
        self.entries_of_mut(to.directory)?
            .insert(to_name.to_owned(), id);
        if let Some(node) = self.nodes.get_mut(&id) {
            node.parent = to.directory;
            node.name = Some(to_name.to_owned());
        }
        Ok(())
    }

    pub(super) fn find_at(&self, base: Id, path: &str) -> Result<Id> {
        self.find(&self.place(base, path)?)
    }

    pub(super) fn stat(&self, id: Id) -> Result<Stat> {
        let node = self.node(id)?;
        let (is_directory, size) = match &node.content {
            Content::File(pages) => (false, pages.len()),
            Content::Directory(_) => (true, 0),
        };
        Ok(Stat {
            id,
            is_directory,
            size: size as u64,
            times: node.times,
        })
    }

    /// The first entry whose number is above `last`. Going on by numbers misses nothing while entries
    /// are deleted.
    pub(super) fn entry_after(&self, directory: Id, last: Id) -> Result<Option<Entry>> {
        self.entries_of(directory)?;
        let mut others = self.nodes.range(last.max(ROOT) + 1..);
        Ok(others.find_map(|(id, node)| {
            let name = node.name.clone().filter(|_| node.parent == directory)?;
            Some(Entry {
                id: *id,
                name,
                is_directory: self.is_directory(*id),
            })
        }))
    }

    pub(super) fn read(&self, id: Id, at: u64, into: &mut [u8]) -> Result<usize> {
        match &self.node(id)?.content {
            Content::File(pages) => Ok(usize::try_from(at).map_or(0, |at| pages.read(at, into))),
            Content::Directory(_) => Err(ErrorCode::IsDirectory),
        }
    }

    /// All of `bytes`, or nothing.
    pub(super) fn write(&mut self, id: Id, at: u64, bytes: &[u8]) -> Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        let end = at.checked_add(bytes.len() as u64);
        let end = end.ok_or(ErrorCode::FileTooLarge)?;
        if end > self.stat(id)?.size {
            self.resize(id, end)?;
        }
        let node = self.nodes.get_mut(&id).ok_or(ErrorCode::BadDescriptor)?;
        node.times.modified = SystemTime::now();
        if let (Content::File(pages), Ok(at)) = (&mut node.content, usize::try_from(at)) {
            pages.write(at, bytes);
        }
        Ok(())
    }

    pub(super) fn resize(&mut self, id: Id, len: u64) -> Result<()> {
        let node = self.nodes.get_mut(&id).ok_or(ErrorCode::BadDescriptor)?;
        let Content::File(pages) = &mut node.content else {
            return Err(ErrorCode::IsDirectory);
        };
        let space = self.space.as_mut().ok_or(ErrorCode::ReadOnly)?;
        let len = usize::try_from(len).map_err(|_| ErrorCode::InsufficientSpace)?;
        if let Err(error) = space.exchange(Pages::counted(pages.len()), Pages::counted(len)) {
            self.denial.get_or_insert(TOO_MANY_BYTES);
            return Err(error);
        }
        pages.resize(len);
        node.times.modified = SystemTime::now();
        Ok(())
    }

    pub(super) fn set_times(&mut self, id: Id, times: Times) -> Result<()> {
        let node = self.nodes.get_mut(&id).ok_or(ErrorCode::BadDescriptor)?;
        node.times = times;
        Ok(())
    }

    /// Follows `path` up to its last name. It must not leave `base`.
    fn place<'a>(&self, base: Id, path: &'a str) -> Result<Place<'a>> {
        // Who looks for an optional file wants to hear nothing else.
        if self.space.is_none() || path.is_empty() {
            return Err(ErrorCode::NoEntry);
        }
        if path.len() > MAX_PATH_BYTES {
            return Err(ErrorCode::NameTooLong);
        }
        if path.starts_with('/') {
            return Err(ErrorCode::NotPermitted);
        }
        let (mut directory, mut name, mut depth) = (base, None, 0_usize);
        self.entries_of(directory)?;
        for part in path.split('/') {
            if matches!(part, "" | ".") {
                continue;
            }
            if let Some(name) = name.take() {
                directory = self.find_in(directory, name)?;
                self.entries_of(directory)?;
                depth += 1;
            }
            if part == ".." {
                depth = depth.checked_sub(1).ok_or(ErrorCode::NotPermitted)?;
                directory = self.node(directory)?.parent;
            } else {
                name = Some(part);
            }
        }
        Ok(Place {
            directory,
            name,
            is_directory: path.ends_with('/') || path.ends_with("/."),
        })
    }

    fn find(&self, place: &Place<'_>) -> Result<Id> {
        let Some(name) = place.name else {
            return Ok(place.directory);
        };
        let id = self.find_in(place.directory, name)?;
        if place.is_directory && !self.is_directory(id) {
            return Err(ErrorCode::NotDirectory);
        }
        Ok(id)
    }

    fn find_in(&self, directory: Id, name: &str) -> Result<Id> {
        let entries = self.entries_of(directory)?;
        entries.get(name).copied().ok_or(ErrorCode::NoEntry)
    }

    fn add(&mut self, place: &Place<'_>, content: Content) -> Result<Id> {
        let name = place.name.ok_or(ErrorCode::Exist)?;
        self.check_writable(place.directory)?;
        if name.len() > MAX_NAME_BYTES {
            return Err(ErrorCode::NameTooLong);
        }
        if name.contains('\0') {
            return Err(ErrorCode::Invalid);
        }
        // The root and /tmp are no one's.
        if self.nodes.len() >= MAX_NODES + 2 {
            self.denial.get_or_insert(TOO_MANY_NODES);
            return Err(ErrorCode::InsufficientSpace);
        }
        Ok(self.insert(place.directory, name, content))
    }

    fn insert(&mut self, directory: Id, name: &str, content: Content) -> Id {
        let id = self.next;
        self.next += 1;
        self.nodes.insert(id, Node::new(content, directory, name));
        if let Ok(entries) = self.entries_of_mut(directory) {
            entries.insert(name.to_owned(), id);
        }
        id
    }

    fn remove(&mut self, place: &Place<'_>, id: Id) -> Result<()> {
        let name = place.name.ok_or(ErrorCode::Busy)?;
        self.check_writable(place.directory)?;
        self.entries_of_mut(place.directory)?.remove(name);
        if let Some(node) = self.nodes.get_mut(&id) {
            node.name = None;
        }
        self.forget(id);
        Ok(())
    }

    /// Frees what has neither a name nor anybody who holds it.
    fn forget(&mut self, id: Id) {
        let Some(node) = self.nodes.get(&id) else {
            return;
        };
        if node.name.is_some() || node.open > 0 {
            return;
        }
        if let (Content::File(pages), Some(space)) = (&node.content, &mut self.space) {
            space.give_back(Pages::counted(pages.len()));
        }
        self.nodes.remove(&id);
    }

    /// The root is not the guest's, and nothing can be put into a directory that was deleted.
    fn check_writable(&self, directory: Id) -> Result<()> {
        if directory == ROOT {
            return Err(ErrorCode::ReadOnly);
        }
        if self.node(directory)?.name.is_none() {
            return Err(ErrorCode::NoEntry);
        }
        Ok(())
    }

    fn is_within(&self, mut directory: Id, ancestor: Id) -> bool {
        while directory != ancestor {
            match self.nodes.get(&directory) {
                Some(node) if directory != ROOT => directory = node.parent,
                _ => return false,
            }
        }
        true
    }

    fn is_directory(&self, id: Id) -> bool {
        self.entries_of(id).is_ok()
    }

    fn node(&self, id: Id) -> Result<&Node> {
        self.nodes.get(&id).ok_or(ErrorCode::NoEntry)
    }

    fn entries_of(&self, id: Id) -> Result<&BTreeMap<String, Id>> {
        match &self.node(id)?.content {
            Content::Directory(entries) => Ok(entries),
            Content::File(_) => Err(ErrorCode::NotDirectory),
        }
    }

    fn entries_of_mut(&mut self, id: Id) -> Result<&mut BTreeMap<String, Id>> {
        let node = self.nodes.get_mut(&id).ok_or(ErrorCode::NoEntry)?;
        node.times.modified = SystemTime::now();
        match &mut node.content {
            Content::Directory(entries) => Ok(entries),
            Content::File(_) => Err(ErrorCode::NotDirectory),
        }
    }
}

impl Node {
    fn new(content: Content, parent: Id, name: &str) -> Self {
        Self {
            content,
            parent,
            name: Some(name.to_owned()),
            open: 0,
            times: Times::now(),
        }
    }
}

impl Space {
    fn exchange(&mut self, old_bytes: usize, new_bytes: usize) -> Result<()> {
        if new_bytes <= old_bytes {
            self.give_back(old_bytes - new_bytes);
            return Ok(());
        }
        let added = new_bytes - old_bytes;
        if added > self.limit_bytes - self.used_bytes || !self.memory.take(added) {
            return Err(ErrorCode::InsufficientSpace);
        }
        self.used_bytes += added;
        self.memory.record_tmp_size(self.used_bytes);
        Ok(())
    }

    fn give_back(&mut self, bytes: usize) {
        self.used_bytes -= bytes;
        self.memory.give_back(bytes);
    }
}

#[cfg(test)]
mod tests;
