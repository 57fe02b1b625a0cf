use super::scope::{Layout, Scope, Site};
use super::*;

fn parse(text: &str) -> Result<Launch, String> {
    Launch::parse(text, "x.toml", Path::new("/"), &[])
}

fn settings(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

/// Three nodes: n2 listens on 9002, behind a proxy on 8002.
fn layout(settings: BTreeMap<String, String>) -> Layout {
    let site = |id: u16| {
        let port = |first: u16| BTreeMap::from([(CLIENT.to_owned(), first + id)]);
        (ProcessRef::Node(id.into()), Site { ports: port(9000), proxies: port(8000), ..Site::default() })
    };
    Layout { sites: (1..=3).map(site).collect(), settings, ..Layout::default() }
}

#[test]
fn dedicated_controllers_have_one_role_and_do_not_count_as_brokers() {
    let launch = parse("[node]\ncommand = 'x'").unwrap();
    let roles = |has_dedicated_controllers| {
        let layout = Layout { non_voters: vec![2, 3], has_dedicated_controllers, ..layout(BTreeMap::new()) };
        [1, 2].map(|id| {
            Scope::new(&launch, &layout, ProcessRef::Node(id)).word("{{process.roles}} {{nodes}}").unwrap()
        })
    };
    assert_eq!(roles(false), ["broker,controller 3", "broker 3"]);
    assert_eq!(roles(true), ["controller 2", "broker 2"]);
}

#[test]
fn log_directory_is_drawn_only_beside_a_data_directory_on_the_host() {
    let sees = |lines: &str| {
        parse(&format!("[node]\ncommand = 'x'\nfiles.'zoo.cfg' = {lines:?}")).unwrap().sees_data_directory()
    };
    let files = ["dataDir={{data}}", "dataDir=/data", "dataDir={{data}}\ndataLogDir={{dir}}/log"];
    assert_eq!(files.map(sees), [true, false, false]);
}

#[test]
fn mistake_is_reported_with_its_place_and_cure() {
    let node = "[node]\ncommand = 'x'\n";
    for (text, reported) in [
        (String::new(), "x.toml: found no [node]"),
        (
            "[node]\ncomand = 'x'".into(),
            "x.toml: line 2: unknown key `comand`, expected one of `name`, `command`",
        ),
        (
            format!("capabilities = ['dedicated-controllers']\n{node}"),
            "\"dedicated-controllers\" needs the port \"controller\", {{process.roles}}",
        ),
        ("[node]\ncommand = \"x".into(), "x.toml: line 2: "),
        ("[node]\ncommand = ' '".into(), "node.command is empty"),
        ("\n[node]\ncommand = 'x {{prot.client}}'".into(), "line 3: {{prot.client}} is not a placeholder"),
        ("[node]\ncommand = 'x {{port.peer}}'".into(), "add \"peer\" to ports = [\"client\"]"),
        ("[node]\ncommand = 'x {{list.a}}'".into(), "add [lists.a]"),
        ("[node]\ncommand = 'x {{service.a.host}}'".into(), "add [[services]] with name = \"a\""),
        (
            "[node]\ncommand = '{{list.a}}'\n[lists.a]\neach = '{{list.a}}'".into(),
            "cannot be used inside a list",
        ),
        (format!("{node}ports = ['peer']"), "node.ports: add \"client\""),
        (format!("{node}ready = {{ port = 'peer' }}"), "node.ready: \"peer\" is not a declared port"),
        (format!("{node}ready_timeout = 'soon'"), "line 3: found \"soon\", expected a time"),
        (format!("{node}files.server.properties = ''"), "a name with a dot needs quotes"),
        (format!("{node}files.'../a' = ''"), "expected a plain path below {{dir}}"),
        (format!("nodes = 0\n{node}"), "expected sizes from 1 to 9"),
        (format!("faults = ['crash']\n{node}"), "line 1: found `crash`, expected one of `kill`"),
        (
            format!("power_loss = 'all'\n{node}"),
            "line 1: found `all`, expected `all-files` or `last-segments`",
        ),
        (format!("faults = ['wipe']\n{node}"), "need \"kill\""),
        (format!("{node}[vars]\nhost = 'a'"), "vars.host: the name is built in"),
        (
            format!("{node}[vars]\nlib = {{ env = 'HIGHWATER_UNSET' }}"),
            "set the environment variable HIGHWATER_UNSET",
        ),
        (format!("{node}[vars]\nlib = {{ default = 'nowhere', path = true }}"), "/nowhere does not exist"),
        (format!("{node}[[services]]\ncommand = 'y'"), "each needs a `name`"),
        (
            format!("{node}[[services]]\nname = 'a'\ncommand = 'y {{{{id}}}}'"),
            "line 5: {{id}} has no value in a service",
        ),
    ] {
        let found = parse(&text).expect_err(&text);
        assert!(found.contains(reported), "{text}\nfound {found}\nexpected {reported}");
    }
}

#[test]
fn list_has_an_entry_for_each_node_and_another_for_its_own() {
    let lists = "[lists.all]\neach = '{{id}}@{{advertised.client}}'\nown = '{{id}}@{{port.client}}'\n\
                 [lists.others]\neach = '{{index}}'\nown = ''\nseparator = ' '";
    let (launch, layout) =
        (parse(&format!("[node]\ncommand = 'x'\n{lists}")).unwrap(), layout(settings(&[])));
    let text =
        Scope::new(&launch, &layout, ProcessRef::Node(2)).word("{{list.all}} / {{list.others}} / {{nodes}}");
    assert_eq!(text.unwrap(), "1@8001,2@9002,3@8003 / 0 2 / 3");
}

#[test]
fn drawn_ids_leave_the_nodes_numbers_alone() {
    let launch = parse("[node]\ncommand = 'x'\n[lists.all]\neach = '{{node.id}}'").unwrap();
    let layout = Layout { id_offset: -1, ..layout(BTreeMap::new()) };
    let text = Scope::new(&launch, &layout, ProcessRef::Node(2)).word("{{node.id}} {{id}} {{list.all}}");
    assert_eq!(text.unwrap(), "1 2 0,1,2");
}

#[test]
fn settings_replace_lines_and_reach_the_environment() {
    let rules = "[settings]\neach = '{{key}}: {{value}}'\nenv_prefix = 'K_'\nrename = { 'x.y' = 'a.b' }";
    let launch = parse(&format!("[node]\ncommand = 'x'\n{rules}")).unwrap();
    let layout = layout(launch.admit(3, settings(&[("x.y", "new"), ("c", "3")])).unwrap());
    let scope = Scope::new(&launch, &layout, ProcessRef::Node(1));
    assert_eq!(scope.file("a.b: old\na.bc: 2\n{{settings}}\n").unwrap(), "a.bc: 2\na.b: new\nc: 3\n");
    let command = scope.command(&launch.node.command).unwrap();
    assert!(command.get_envs().any(|(name, value)| name == "K_A_B" && value == Some("new".as_ref())));
}

#[test]
fn case_that_the_product_cannot_have_is_skipped_with_the_line_to_add() {
    for (text, reported) in [
        ("[node]\ncommand = 'x'", "add the line {{settings}}"),
        ("[node]\ncommand = 'x {{settings}}'\n[settings]\nonly = ['b']", "add \"a\" to settings.only"),
        ("nodes = 1\n[node]\ncommand = 'x {{settings}}'", "3 nodes: x.toml has nodes = [1]"),
    ] {
        let found = parse(text).unwrap().admit(3, settings(&[("a", "1")]));
        assert!(matches!(&found, Err(Fault::Unsupported(why)) if why.contains(reported)), "{found:?}");
    }
}

#[test]
fn capabilities_follow_from_the_file() {
    let pausing = parse("faults = ['pause']\n[node]\ncommand = 'x {{advertised.client}}'").unwrap();
    assert_eq!((pausing.capabilities(), pausing.method().ok()), ([Capability::Pauses].into(), None));
    assert!(parse("single_process = true\n[node]\ncommand = 'x'").unwrap().capabilities().is_empty());
    assert_eq!(parse("[node]\ncommand = 'x {{advertised.client}}'").unwrap().method(), Ok(Method::Proxies));
    let obstacle = parse("[node]\ncommand = 'x {{port.client}}'").unwrap().obstacle_to_cuts().unwrap();
    assert!(obstacle.contains("{{advertised.PORT}}") && obstacle.contains("{{host}}"), "{obstacle}");
}
