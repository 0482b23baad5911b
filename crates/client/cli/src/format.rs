//! Output formats of lists and objects.

use clap::{Args, ValueEnum};

/// An output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Table
    #[default]
    Table,
    /// JSON array or object
    Json,
    /// YAML
    Yaml,
    /// Table with all columns
    Wide,
    /// Only the names. Lists support it: see [`ListFormat`].
    #[value(skip)]
    Name,
}

impl Format {
    /// Returns whether programs read this format.
    pub(crate) const fn is_for_programs(self) -> bool {
        matches!(self, Self::Json | Self::Yaml)
    }
}

/// The option `-o`.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct OutputArgs {
    /// Output format
    #[arg(short = 'o', long = "output", value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) format: Format,
}

/// An output format of a list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum ListFormat {
    /// Table
    #[default]
    Table,
    /// JSON array
    Json,
    /// YAML
    Yaml,
    /// Table with all columns
    Wide,
    /// Only names, as other commands accept them
    Name,
}

impl From<ListFormat> for Format {
    fn from(format: ListFormat) -> Self {
        match format {
            ListFormat::Table => Self::Table,
            ListFormat::Json => Self::Json,
            ListFormat::Yaml => Self::Yaml,
            ListFormat::Wide => Self::Wide,
            ListFormat::Name => Self::Name,
        }
    }
}

/// The options for the format of a list.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct ListFormatArgs {
    /// Output format
    #[arg(short = 'o', long = "output", value_enum, default_value_t, value_name = "FORMAT")]
    format: ListFormat,
    /// Print only names, like -o name
    #[arg(short, long, conflicts_with = "format")]
    quiet: bool,
}

impl ListFormatArgs {
    pub(crate) fn format(self) -> Format {
        if self.quiet { Format::Name } else { self.format.into() }
    }
}

/// The options of lists from the cluster.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    output: ListFormatArgs,
    /// Show the list again after each change, until Ctrl-C
    #[arg(short, long)]
    pub(crate) watch: bool,
}

impl ListArgs {
    pub(crate) fn format(self) -> Format {
        self.output.format()
    }
}
