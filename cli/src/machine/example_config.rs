//! `bailiwick config`: a configuration with every setting. It is made from the types that read one, so it lacks none.

use std::fmt::Write as _;

use schemars::generate::SchemaSettings;
use serde_json::Value;

use crate::setup::{OperationError, print_line};

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum ProcessKind {
    Node,
    Router,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ExampleArgs {
    /// The process.
    #[arg(value_enum)]
    kind: ProcessKind,
}

/// One setting or table of the schema.
struct SettingEntry<'a> {
    name: &'a str,
    schema: &'a Value,
    is_required: bool,
}

impl<'a> SettingEntry<'a> {
    /// Returns the settings of a table: required ones first, and tables last as TOML needs it.
    fn list_in(table: &'a Value) -> Vec<Self> {
        let is_required = |name: &str| {
            table
                .get("required")
                .and_then(Value::as_array)
                .is_some_and(|all| all.iter().any(|it| it == name))
        };
        let properties = table.get("properties").and_then(Value::as_object).into_iter().flatten();
        let mut all: Vec<_> = properties
            .map(|(name, schema)| Self {
                name,
                schema,
                is_required: is_required(name) || schema.get("usual").is_some(),
            })
            .collect();
        all.sort_by_key(|setting| (setting.as_table().is_some(), !setting.is_required));
        all
    }

    /// Returns the header and the schema of a table.
    fn as_table(&self) -> Option<(String, &'a Value)> {
        let has_settings = |schema: &&Value| schema.get("properties").is_some();
        let single =
            Some(self.schema).filter(has_settings).map(|table| (format!("[{}]", self.name), table));
        single.or_else(|| {
            Some((format!("[[{}]]", self.name), self.schema.get("items").filter(has_settings)?))
        })
    }

    /// Returns the value to show, and whether it is the default.
    fn value(&self) -> Option<(toml::Value, bool)> {
        let example = self.schema.pointer("/examples/0").map(|example| (example, false));
        let (value, is_default) = example.or_else(|| Some((self.schema.get("default")?, true)))?;
        Some((toml::Value::try_from(value).ok()?, is_default))
    }
}

fn write_description(out: &mut String, schema: &Value) {
    let lines = schema.get("description").and_then(Value::as_str).unwrap_or_default().lines();
    out.extend(lines.map(|line| format!("## {line}\n")));
}

fn write_table(out: &mut String, table: &Value, is_active: bool) -> Result<(), OperationError> {
    for setting in SettingEntry::list_in(table) {
        let is_active = is_active && setting.is_required;
        let mark = if is_active { "" } else { "# " };
        out.push('\n');
        write_description(out, setting.schema);
        if let Some((header, inner)) = setting.as_table() {
            let _ = writeln!(out, "{mark}{header}");
            write_table(out, inner, is_active)?;
            continue;
        }
        let lacking = || {
            OperationError::refused(format!(
                "the setting {} has no default and no example",
                setting.name
            ))
        };
        let (value, is_default) = setting.value().ok_or_else(lacking)?;
        let note = if is_default || setting.is_required { "" } else { " # an example" };
        let _ = writeln!(out, "{mark}{} = {value}{note}", setting.name);
    }
    Ok(())
}

fn format_example(kind: ProcessKind) -> Result<String, OperationError> {
    let generator = SchemaSettings::default()
        .with(|settings| settings.inline_subschemas = true)
        .into_generator();
    let schema = match kind {
        ProcessKind::Node => generator.into_root_schema_for::<bailiwick_node::config::RawConfig>(),
        ProcessKind::Router => generator.into_root_schema_for::<bailiwick_router::RawConfig>(),
    };
    let mut out = String::new();
    write_description(&mut out, schema.as_value());
    out.push_str(
        "## A line with one `#` shows a setting's default, unless it says that it is an example.\n",
    );
    write_table(&mut out, schema.as_value(), true).map(|()| out)
}

impl ExampleArgs {
    pub(crate) fn run(&self) -> Result<(), OperationError> {
        format_example(self.kind).map(|text| print_line(text.trim_end()))
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_node::config::NodeConfig;

    use super::*;
    use crate::setup::settings::parse_node_config;

    fn uncomment(text: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        let lines = text
            .lines()
            .map(|line| line.strip_prefix("# ").filter(|line| is_wanted(line)).unwrap_or(line));
        lines.collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn the_files_in_deploy_are_those_of_the_code() {
        for (kind, name) in [(ProcessKind::Node, "node"), (ProcessKind::Router, "router")] {
            let file = format!("{}/../deploy/config/{name}.toml", env!("CARGO_MANIFEST_DIR"));
            let is_current =
                std::fs::read_to_string(file).unwrap() == format_example(kind).unwrap();
            assert!(is_current, "run `bailiwick config {name} > deploy/config/{name}.toml`");
        }
    }

    #[test]
    fn every_line_is_a_setting_and_the_defaults_are_the_real_ones() {
        let node = format_example(ProcessKind::Node).unwrap();
        let router = format_example(ProcessKind::Router).unwrap();
        for text in [router.clone(), uncomment(&router, |_| true)] {
            toml::from_str::<bailiwick_router::RawConfig>(&text).unwrap();
        }
        toml::from_str::<bailiwick_node::config::RawConfig>(&uncomment(&node, |_| true)).unwrap();
        let read = |text: &str| {
            let mut table: toml::Table = text.parse().unwrap();
            table.retain(|name, _| !["vault", "seeds"].contains(&name));
            format!(
                "{:?}",
                NodeConfig { state_cache_bytes: None, ..parse_node_config(table).unwrap() }
            )
        };
        assert_eq!(read(&uncomment(&node, |line| !line.ends_with("an example"))), read(&node));
    }
}
