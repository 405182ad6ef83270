//! Static linking: merges the core modules of a dynamically linked component into one.
//!
//! A Python component consists of libc, the interpreter and its extensions, which share one function table.
//! wasmtime fills an imported table eagerly and resolves every import again, which takes about 3 ms in each
//! run. It fills a module's own table lazily, and calls within a module are direct.
//!
//! The result is validated and compiled like any other WebAssembly, so the sandbox does not depend on this
//! transformation being correct.

mod fixup;
mod items;
mod module;

use std::collections::HashMap;

use wasm_encoder::reencode::{self, Reencode, ReencodeComponent};
use wasm_encoder::{
    Alias, CanonicalFunctionSection, Component, ComponentAliasSection, ComponentSection as _,
    InstanceSection, Module, ModuleArg, ModuleSection,
};
use wasmparser::{
    CanonicalFunction, ComponentAlias, ComponentExternalKind, ComponentInstance, ComponentType,
    Import, Instance, InstantiationArg, Payload, Validator, WasmFeatures,
};

use crate::sections::{bytes_in, raw, renumberable_sections_of, sections_of};
use fixup::split_fixup;
use items::{Item, Kind, PerKind, next};
use module::LinkedModule;

/// The index of the linked module in the new component. The fixup modules follow it.
const LINKED_MODULE: u32 = 0;

/// Links a component that passed the pre-check. `None` when it has no shared libraries, or a structure that
/// is not supported here; it is then compiled unchanged.
#[must_use]
pub fn link_statically(component: &[u8], features: WasmFeatures) -> Option<Vec<u8>> {
    let mut linker = Linker::default();
    for section in renumberable_sections_of(component)? {
        linker.read(component, section)?;
    }
    let output = linker.finish()?;
    // The merged module can exceed a limit that none of its parts does.
    Validator::new_with_features(features)
        .validate_all(&output)
        .ok()?;
    Some(output)
}

/// Reads the original component, and writes the new one.
#[derive(Default)]
struct Linker<'a> {
    /// The original core modules. An entry is taken when it is instantiated, which must happen only once.
    modules: Vec<Option<&'a [u8]>>,
    /// The exports of the original core instances.
    instances: Vec<HashMap<&'a str, Item>>,
    /// The original index spaces.
    items: PerKind<Vec<Item>>,

    linked: LinkedModule<'a>,
    /// Set once the linked module is instantiated: the instance, and the number of its imports.
    linked_instance: Option<(u32, usize)>,
    /// What remains of the fixup modules.
    fixups: Vec<Module>,
    fixup_tables: Vec<Item>,

    /// The sections that follow the modules.
    output: Vec<u8>,
    output_items: PerKind<u32>,
    output_instances: u32,
    aliases: HashMap<Item, u32>,
    /// Whether the canonical function that is being written refers to the linked instance.
    needs_instance: bool,
}

impl<'a> Linker<'a> {
    fn read(&mut self, component: &'a [u8], section: Payload<'a>) -> Option<()> {
        match section {
            Payload::ModuleSection {
                unchecked_range, ..
            } => self
                .modules
                .push(Some(bytes_in(component, &unchecked_range)?)),
            Payload::InstanceSection(instances) => {
                for instance in instances {
                    let exports = self.read_instance(instance.ok()?)?;
                    self.instances.push(exports);
                }
            }
            Payload::ComponentAliasSection(aliases) => {
                for alias in aliases {
                    self.read_alias(alias.ok()?)?;
                }
            }
            Payload::ComponentCanonicalSection(functions) => {
                for function in functions {
                    self.read_canonical(function.ok()?)?;
                }
            }
            // Their names refer to the original indices.
            Payload::CustomSection(_) => {}
            _ if refers_to_core_items(&section)? => return None,
            _ => raw(component, &section)?.append_to_component(&mut self.output),
        }
        Some(())
    }

    fn read_instance(&mut self, instance: Instance<'a>) -> Option<HashMap<&'a str, Item>> {
        let (module, arguments) = match instance {
            Instance::Instantiate { module_index, args } => (module_index, args),
            Instance::FromExports(exports) => {
                let items = exports.iter().map(|export| {
                    let item = self.items.get(Kind::of_export(export.kind)?, export.index);
                    Some((export.name, item?))
                });
                return items.collect();
            }
        };
        let bytes = self.modules.get_mut(module as usize)?.take()?;
        let sections = sections_of(bytes)?;
        let imports = self.resolve(&sections, &arguments)?;
        let is_fixup = imports.iter().any(
            |(_, item)| matches!(item, Item::Canonical { needs_instance, .. } if *needs_instance),
        );
        if !is_fixup {
            return self.linked.add(bytes, sections, &imports);
        }
        let fixup = split_fixup(bytes, &sections, &imports)?;
        self.linked.fill_tables(fixup.fills);
        let tables = fixup
            .imports
            .iter()
            .filter(|item| item.kind() == Kind::Table);
        self.fixup_tables.extend(tables);
        self.fixups.push(fixup.module);
        self.instantiate(u32::try_from(self.fixups.len()).ok()?, &fixup.imports);
        Some(HashMap::new())
    }

    /// Finds the item that satisfies each import of a module.
    fn resolve(
        &self,
        sections: &[Payload<'a>],
        arguments: &[InstantiationArg<'a>],
    ) -> Option<Vec<(Import<'a>, Item)>> {
        let instances: HashMap<_, _> = arguments.iter().map(|arg| (arg.name, arg.index)).collect();
        let mut resolved = Vec::new();
        for section in sections {
            let Payload::ImportSection(imports) = section else {
                continue;
            };
            for import in imports.clone().into_imports() {
                let import = import.ok()?;
                let item = self.export(*instances.get(import.module)?, import.name)?;
                (Kind::of_import(import.ty)? == item.kind()).then_some(())?;
                resolved.push((import, item));
            }
        }
        Some(resolved)
    }

    fn export(&self, instance: u32, name: &str) -> Option<Item> {
        self.instances.get(instance as usize)?.get(name).copied()
    }

    fn read_alias(&mut self, alias: ComponentAlias<'a>) -> Option<()> {
        if let ComponentAlias::CoreInstanceExport {
            instance_index,
            name,
            ..
        } = alias
        {
            self.items.push(self.export(instance_index, name)?);
        } else {
            let alias = self.component_alias(alias).ok()?;
            self.write_alias(alias);
        }
        Some(())
    }

    fn read_canonical(&mut self, function: CanonicalFunction) -> Option<()> {
        let is_core = !matches!(function, CanonicalFunction::Lift { .. });
        let mut section = CanonicalFunctionSection::new();
        self.needs_instance = false;
        self.parse_component_canonical(&mut section, function)
            .ok()?;
        section.append_to_component(&mut self.output);
        if is_core {
            self.items.push(Item::Canonical {
                index: next(&mut self.output_items[Kind::Function]),
                needs_instance: self.needs_instance,
            });
        }
        Some(())
    }

    /// The item's index in the new component. The first use of a definition writes an alias, and the first
    /// alias instantiates the linked module.
    fn output_index(&mut self, item: Item) -> u32 {
        if let Item::Canonical { index, .. } = item {
            return index;
        }
        if let Some(index) = self.aliases.get(&item) {
            return *index;
        }
        let (instance, _) = self.linked_instance.unwrap_or_else(|| {
            let imports: Vec<_> = self.linked.imports().collect();
            let instance = self.instantiate(LINKED_MODULE, &imports);
            *self.linked_instance.insert((instance, imports.len()))
        });
        let name = self.linked.export(item);
        self.write_alias(Alias::CoreInstanceExport {
            instance,
            kind: item.kind().into(),
            name: &name,
        });
        let index = next(&mut self.output_items[item.kind()]);
        self.aliases.insert(item, index);
        index
    }

    fn write_alias(&mut self, alias: Alias<'_>) {
        ComponentAliasSection::new()
            .alias(alias)
            .append_to_component(&mut self.output);
    }

    /// Writes an instantiation of a module whose n-th import is named `""` `"n"`.
    fn instantiate(&mut self, module: u32, imports: &[Item]) -> u32 {
        let exports: Vec<_> = imports
            .iter()
            .enumerate()
            .map(|(n, item)| (n.to_string(), item.kind(), self.output_index(*item)))
            .collect();
        let argument = ModuleArg::Instance(next(&mut self.output_instances));
        InstanceSection::new()
            .export_items(
                exports
                    .iter()
                    .map(|(name, kind, index)| (name, (*kind).into(), *index)),
            )
            .instantiate(module, [("", argument)])
            .append_to_component(&mut self.output);
        next(&mut self.output_instances)
    }

    fn finish(self) -> Option<Vec<u8>> {
        let Self { linked, .. } = &self;
        let (_, imports) = self.linked_instance?;
        // A module that followed a fixup now precedes it, so the two must not write to the same table.
        let is_order_significant = self
            .fixup_tables
            .iter()
            .any(|table| linked.filled_tables.contains(table));
        if !linked.has_shared_library || is_order_significant || imports != linked.imports().len() {
            return None;
        }
        let mut component = Component::new();
        component.section(&ModuleSection(&linked.encode()?));
        for module in &self.fixups {
            component.section(&ModuleSection(module));
        }
        let mut bytes = component.finish();
        bytes.extend_from_slice(&self.output);
        Some(bytes)
    }

    /// Translates an index in the options of a canonical function.
    fn translate(&mut self, kind: Kind, index: u32) -> Result<u32, reencode::Error<()>> {
        let item = self.items.get(kind, index);
        self.needs_instance = true;
        Ok(self.output_index(item.ok_or(reencode::Error::UserError(()))?))
    }
}

impl Reencode for Linker<'_> {
    /// An index is out of range.
    type Error = ();

    fn function_index(&mut self, index: u32) -> Result<u32, reencode::Error<()>> {
        self.translate(Kind::Function, index)
    }

    fn table_index(&mut self, index: u32) -> Result<u32, reencode::Error<()>> {
        self.translate(Kind::Table, index)
    }

    fn memory_index(&mut self, index: u32) -> Result<u32, reencode::Error<()>> {
        self.translate(Kind::Memory, index)
    }
}

impl ReencodeComponent for Linker<'_> {}

/// Whether a section has a resource destructor, or passes a core module to a component instance.
fn refers_to_core_items(section: &Payload<'_>) -> Option<bool> {
    let is_module = |kind| kind == ComponentExternalKind::Module;
    let mut refers = false;
    match section {
        Payload::ComponentTypeSection(types) => {
            for ty in types.clone() {
                refers |= matches!(ty.ok()?, ComponentType::Resource { dtor: Some(_), .. });
            }
        }
        Payload::ComponentInstanceSection(instances) => {
            for instance in instances.clone() {
                refers |= match instance.ok()? {
                    ComponentInstance::Instantiate { args, .. } => {
                        args.iter().any(|arg| is_module(arg.kind))
                    }
                    ComponentInstance::FromExports(exports) => {
                        exports.iter().any(|export| is_module(export.kind))
                    }
                };
            }
        }
        _ => {}
    }
    Some(refers)
}
