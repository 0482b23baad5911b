//! Starts the command that the command line names.

use crate::args::Command;
use crate::commands::deployment::DeploymentCommand;
use crate::commands::node::NodeCommandArgs;
use crate::commands::{
    apply, backup, certificate, cluster, completions, context, convert, dashboard, delete, deployment, dev, diff, doctor, events,
    host, image, ingress, init, login, namespace, network, node, release, route, run, schedule, schema, silence, status, token,
    top, trust, user, webhook,
};
use crate::context::Context;
use crate::control_nodes;
use crate::error::CliError;
use crate::globals::Globals;
use crate::host_checks::HostChecks;
use crate::output::{Reply, print_warning};

/// Runs a client command.
pub(crate) async fn run(globals: Globals, command: Command, host: Option<&dyn HostChecks>) -> Result<Reply, CliError> {
    let context = Context::load_with(globals, matches!(&command, Command::Init(args) if args.force))?;
    let lists_problems = matches!(command, Command::Doctor(_));
    let result = dispatch(&context, command, host).await;
    // A value that prevents the connection is already the error of the command, which then has not used the API.
    for warning in context.warnings().iter().filter(|_| context.used_api.get() && !lists_problems) {
        print_warning(warning);
    }
    if result.is_ok() && context.used_api.get() {
        control_nodes::refresh(&context).await;
    }
    result.map_err(|error| login::advise_same_login(&context, error))
}

async fn dispatch(context: &Context, command: Command, host: Option<&dyn HostChecks>) -> Result<Reply, CliError> {
    match command {
        Command::Init(args) => init::run(context, host, &args).await,
        Command::Doctor(args) => doctor::run(context, host, &args).await,
        Command::Dev(args) => dev::run(context, host, args).await,
        Command::Cluster(command) => cluster::run(context, command).await,
        Command::Host(command) => host::run(context, host, command).await,
        Command::Node(command) => node::run(context, command).await,
        Command::Network(command) => network::run(context.client()?, command).await,
        Command::Ingress(command) => ingress::run(context.client()?, command).await,
        Command::Route(command) => route::run(context.client()?, command).await,
        Command::Certificate(command) => certificate::run(context.client()?, command).await,
        Command::Login(args) => login::login(context, args).await,
        Command::Logout(_) => login::logout(context).await,
        Command::Context(args) => context::run(context, args).await,
        Command::Apply(args) => apply::run(context, args).await,
        Command::Diff(args) => diff::run(context, args).await,
        Command::Delete(args) => delete::run(context, args).await,
        Command::Ps(args) => deployment::ps::run(&context.client()?, args).await,
        Command::Logs(args) => deployment::run(context, DeploymentCommand::Logs(args)).await,
        Command::Exec(args) => deployment::run(context, DeploymentCommand::Exec(args)).await,
        Command::PortForward(args) => deployment::port_forward::run(&context.client()?, args).await,
        Command::Run(args) => run::run(context, args).await,
        Command::Stop(args) => deployment::run(context, DeploymentCommand::Stop(args)).await,
        Command::Start(args) => deployment::run(context, DeploymentCommand::Start(args)).await,
        Command::Rm(args) => deployment::run(context, DeploymentCommand::Delete(args)).await,
        Command::Scale(args) => deployment::scale::run(&context.client()?, args).await,
        Command::Status(args) => status::run(&context.client()?, args).await,
        Command::Events(args) => events::run(&context.client()?, args).await,
        Command::Top(args) => top::run(&context.client()?, args).await,
        Command::Silence(args) => silence::run(&context.client()?, args).await,
        Command::Nodes(args) => node::run(context, NodeCommandArgs::List(args)).await,
        Command::Dashboard(args) => dashboard::run(context.client()?, args).await,
        Command::Deployment(command) => deployment::run(context, command).await,
        Command::Release(command) => release::run(&context.client()?, command).await,
        Command::Schedule(command) => schedule::run(&context.client()?, command).await,
        Command::Resource(group) => group.run(context).await,
        Command::Image(command) => image::run(context, command).await,
        Command::Backup(command) => backup::run(&context.client()?, command).await,
        Command::Namespace(command) => namespace::run(context, command).await,
        Command::User(command) => user::run(context, command).await,
        Command::Token(command) => token::run(context, command).await,
        Command::Trust(command) => trust::run(context, command).await,
        Command::Webhook(command) => webhook::run(context, command).await,
        Command::Convert(args) => convert::run(&args),
        Command::Schema(args) => schema::run(&args),
        Command::Completions(args) => completions::run(&args),
        Command::Server(_) | Command::Agent(_) => Err(CliError::Usage("this command runs a node".to_owned())),
    }
}
