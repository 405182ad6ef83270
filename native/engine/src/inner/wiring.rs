//! What a component is made of, as far as `wit-component` writes it.

use std::collections::HashMap;

use wasmparser::{
    CanonicalFunction, CanonicalOption, Chunk, ComponentAlias, ComponentExternalKind,
    ComponentTypeRef, Encoding, ExternalKind, Instance, InstantiationArg, Parser, Payload,
};

use crate::sections::bytes_in;

/// Arguments of one instance; the adapter has twenty.
const MAX_ARGUMENTS: usize = 100;

/// Something that a core instance exports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place<'a> {
    pub(super) instance: u32,
    pub(super) name: &'a str,
}

/// Where a core function comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CoreFunction<'a> {
    Exported(Place<'a>),
    /// An index of [`Wiring::lowered`].
    Lowered(usize),
    /// The index of the resource's type.
    ResourceDrop(u32),
}

/// Something that the component imports: all of an interface's name, and of what is in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Imported<'a> {
    /// `None` = the world itself.
    pub(super) interface: Option<&'a str>,
    pub(super) name: &'a str,
}

/// An imported function that core modules can call.
pub(super) struct Lowered<'a> {
    pub(super) function: Imported<'a>,
    pub(super) options: Box<[CanonicalOption]>,
}

/// The core function that is the component's `run`.
pub(super) struct Run {
    pub(super) function: u32,
    pub(super) options: Box<[CanonicalOption]>,
}

/// The definitions of a component, by their indexes.
#[derive(Default)]
pub(super) struct Wiring<'a> {
    pub(super) modules: Vec<&'a [u8]>,
    pub(super) instances: Vec<Instance<'a>>,
    pub(super) functions: Vec<CoreFunction<'a>>,
    pub(super) memories: Vec<Place<'a>>,
    pub(super) tables: Vec<Place<'a>>,
    pub(super) lowered: Vec<Lowered<'a>>,
    /// Types that are not imported from an interface say nothing here.
    pub(super) types: Vec<Option<Imported<'a>>>,
    /// Interfaces.
    imports: Vec<&'a str>,
    /// `None` = the function that was lifted.
    component_functions: Vec<Option<Imported<'a>>>,
    lifted: Option<Run>,
    exports_run: bool,
}

impl<'a> Wiring<'a> {
    /// `None` when there is anything that `wit-component` does not write for our world.
    pub(super) fn read(component: &'a [u8]) -> Option<Self> {
        let mut wiring = Self::default();
        let mut parser = Parser::new(0);
        let mut at = 0;
        loop {
            let Ok(Chunk::Parsed { consumed, payload }) = parser.parse(component.get(at..)?, true)
            else {
                return None;
            };
            at += consumed;
            match payload {
                Payload::Version {
                    encoding: Encoding::Component,
                    ..
                }
                | Payload::CustomSection(_) => {}
                Payload::ModuleSection {
                    unchecked_range, ..
                } => {
                    at = usize::try_from(unchecked_range.end).ok()?;
                    wiring.modules.push(bytes_in(component, &unchecked_range)?);
                }
                Payload::End(_) => return Some(wiring),
                definitions => wiring.add(definitions)?,
            }
        }
    }

    /// The lifted function, when it is all that the component exports.
    pub(super) fn run(&self) -> Option<&Run> {
        self.lifted.as_ref().filter(|_| self.exports_run)
    }

    fn add(&mut self, definitions: Payload<'a>) -> Option<()> {
        match definitions {
            Payload::ComponentTypeSection(section) => {
                let count = usize::try_from(section.count()).ok()?;
                self.types.resize(self.types.len() + count, None);
            }
            Payload::ComponentImportSection(section) => {
                for import in section {
                    let import = import.ok()?;
                    self.add_import(import.name.name, import.ty)?;
                }
            }
            Payload::InstanceSection(section) => {
                for instance in section {
                    self.instances.push(instance.ok()?);
                }
            }
            Payload::ComponentAliasSection(section) => {
                for alias in section {
                    self.add_alias(&alias.ok()?)?;
                }
            }
            Payload::ComponentCanonicalSection(section) => {
                for function in section {
                    self.add_function(function.ok()?)?;
                }
            }
            Payload::ComponentExportSection(section) => {
                for export in section {
                    let export = export.ok()?;
                    let is_run = !self.exports_run
                        && export.name.name == "run"
                        && export.kind == ComponentExternalKind::Func
                        && at(&self.component_functions, export.index)?.is_none();
                    if !is_run {
                        return None;
                    }
                    self.exports_run = true;
                    // An export is a definition, too.
                    self.component_functions.push(None);
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn add_import(&mut self, name: &'a str, ty: ComponentTypeRef) -> Option<()> {
        match ty {
            ComponentTypeRef::Func(_) => self.component_functions.push(Some(Imported {
                interface: None,
                name,
            })),
            ComponentTypeRef::Type(_) => self.types.push(None),
            ComponentTypeRef::Instance(_) => self.imports.push(name),
            _ => return None,
        }
        Some(())
    }

    fn add_alias(&mut self, alias: &ComponentAlias<'a>) -> Option<()> {
        match *alias {
            ComponentAlias::CoreInstanceExport {
                kind,
                instance_index,
                name,
            } => {
                let place = Place {
                    instance: instance_index,
                    name,
                };
                match kind {
                    ExternalKind::Func => self.functions.push(CoreFunction::Exported(place)),
                    ExternalKind::Memory => self.memories.push(place),
                    ExternalKind::Table => self.tables.push(place),
                    _ => return None,
                }
            }
            ComponentAlias::InstanceExport {
                kind,
                instance_index,
                name,
            } => {
                let imported = Some(Imported {
                    interface: Some(*at(&self.imports, instance_index)?),
                    name,
                });
                match kind {
                    ComponentExternalKind::Func => self.component_functions.push(imported),
                    ComponentExternalKind::Type => self.types.push(imported),
                    _ => return None,
                }
            }
            ComponentAlias::Outer { .. } => return None,
        }
        Some(())
    }

    fn add_function(&mut self, function: CanonicalFunction) -> Option<()> {
        match function {
            CanonicalFunction::Lift {
                core_func_index,
                options,
                ..
            } if self.lifted.is_none() => {
                self.component_functions.push(None);
                self.lifted = Some(Run {
                    function: core_func_index,
                    options,
                });
            }
            CanonicalFunction::Lower {
                func_index,
                options,
            } => {
                let function = (*at(&self.component_functions, func_index)?)?;
                let index = self.lowered.len();
                self.lowered.push(Lowered { function, options });
                self.functions.push(CoreFunction::Lowered(index));
            }
            CanonicalFunction::ResourceDrop { resource } => {
                self.functions.push(CoreFunction::ResourceDrop(resource));
            }
            _ => return None,
        }
        Some(())
    }
}

/// What an instance is made with: a core instance for each module that it imports from.
pub(super) struct Arguments<'w, 'a> {
    wiring: &'w Wiring<'a>,
    by_name: HashMap<&'a str, Argument<'a>>,
}

pub(super) enum Argument<'a> {
    /// All that a module exports.
    Instance(u32),
    /// Items that were put together.
    Items(HashMap<&'a str, (ExternalKind, u32)>),
}

impl<'w, 'a> Arguments<'w, 'a> {
    pub(super) fn new(wiring: &'w Wiring<'a>, args: &[InstantiationArg<'a>]) -> Option<Self> {
        if args.len() > MAX_ARGUMENTS {
            return None;
        }
        let mut by_name = HashMap::new();
        for arg in args {
            let argument = match at(&wiring.instances, arg.index)? {
                Instance::Instantiate { .. } => Argument::Instance(arg.index),
                Instance::FromExports(exports) => Argument::Items(
                    exports
                        .iter()
                        .map(|export| (export.name, (export.kind, export.index)))
                        .collect(),
                ),
            };
            by_name.insert(arg.name, argument);
        }
        Some(Self { wiring, by_name })
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&'a str, &Argument<'a>)> {
        self.by_name
            .iter()
            .map(|(name, argument)| (*name, argument))
    }

    pub(super) fn function(&self, module: &str, name: &'a str) -> Option<CoreFunction<'a>> {
        match self.by_name.get(module)? {
            Argument::Instance(instance) => Some(CoreFunction::Exported(Place {
                instance: *instance,
                name,
            })),
            Argument::Items(items) => match items.get(name)? {
                (ExternalKind::Func, index) => at(&self.wiring.functions, *index).copied(),
                _ => None,
            },
        }
    }

    pub(super) fn table(&self, module: &str, name: &'a str) -> Option<Place<'a>> {
        match self.by_name.get(module)? {
            Argument::Instance(instance) => Some(Place {
                instance: *instance,
                name,
            }),
            Argument::Items(items) => match items.get(name)? {
                (ExternalKind::Table, index) => at(&self.wiring.tables, *index).copied(),
                _ => None,
            },
        }
    }
}

/// The item that an index of the binary format names.
pub(super) fn at<T>(items: &[T], index: u32) -> Option<&T> {
    items.get(usize::try_from(index).ok()?)
}
