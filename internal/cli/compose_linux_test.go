package cli

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	processes "github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/testport"
)

// composeProject runs the services of docker-compose.yml as processes. Each has a loopback address
// of its own, and a directory for its volume.
type composeProject struct {
	Services map[string]struct {
		Entrypoint  []string
		Command     []string
		Environment map[string]string
	}
	binary, dir, port, kafkaPort, catalog, token string
}

const composeTokens = "../../deploy/compose/tokens"

var composeHosts = map[string]string{
	"nginx": "127.0.0.1", "writer-0": "127.0.0.2", "writer-1": "127.0.0.3", "writer-2": "127.0.0.4", "auditor": "127.0.0.5", "reader": "127.0.0.6",
}

func repositoryFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (p *composeProject) address(service string) string {
	return cmp.Or(composeHosts[service], "127.0.0.7") + ":" + p.port
}

// command is strandline with a service's environment.
func (p *composeProject) command(service string, args ...string) *exec.Cmd {
	kafka := composeHosts[service] + ":" + p.kafkaPort
	local := strings.NewReplacer("0.0.0.0:8420", p.address(service), service+":8420", p.address(service),
		"0.0.0.0:9092", kafka, "127.0.0.1:9091", kafka, "127.0.0.1:9092", kafka, "127.0.0.1:9093", kafka,
		"/var/lib/strandline", filepath.Join(p.dir, service), "/etc/strandline", p.dir)
	cmd := exec.Command(p.binary)
	for _, arg := range args {
		cmd.Args = append(cmd.Args, local.Replace(arg))
	}
	for name, value := range p.Services[service].Environment {
		cmd.Env = append(cmd.Env, name+"="+local.Replace(value))
	}
	cmd.Env = append(cmd.Env, "STRANDLINE_CATALOG="+p.catalog, "STRANDLINE_STORE=standard=file://"+filepath.Join(p.dir, "bucket"))
	return cmd
}

// runTokenService returns what the service prints. extra is the path of deploy/compose/tokens.
func (p *composeProject) runTokenService(t *testing.T, extra string, args ...string) string {
	t.Helper()
	local := strings.NewReplacer("/create-token", "../../deploy/compose/create-token", "/etc/strandline", p.dir, "/extra-tokens", extra)
	for i, arg := range p.Services["token"].Entrypoint {
		args = slices.Insert(args, i, local.Replace(arg))
	}
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// onHost is strandline with only the token and nginx's address.
func (p *composeProject) onHost(input string, args ...string) *exec.Cmd {
	cmd := exec.Command(p.binary, args...)
	cmd.Env, cmd.Stdin = []string{"STRANDLINE_SERVER=http://" + p.address("nginx"), tokenVariable + "=" + p.token}, strings.NewReader(input)
	return cmd
}

// start waits until the service is ready.
func (p *composeProject) start(t *testing.T, service string, cmd *exec.Cmd) *processes.Process {
	t.Helper()
	process, err := processes.Launch(service, filepath.Join(t.TempDir(), "log"), cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = process.Kill() })
	eventually(t, service+" is ready", func() bool {
		if process.Ended() {
			t.Fatalf("%s ended: %s", service, process.Said())
		}
		code, _ := probeOf("http://"+p.address(service), "/readyz")
		return code == 200
	})
	return process
}

func (p *composeProject) startNginx(t *testing.T, nginx string) {
	t.Helper()
	conf := strings.NewReplacer(
		"127.0.0.11", serveWritersName(t), "listen 8420", "listen "+p.address("nginx"), "writers:8420", "writers:"+p.port,
		"access_log off;", "access_log off; client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;",
	).Replace(repositoryFile(t, "deploy/compose/nginx.conf"))
	if err := os.WriteFile(filepath.Join(p.dir, "nginx.conf"), []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	p.start(t, "nginx", exec.Command(nginx, "-p", p.dir, "-c", "nginx.conf", "-e", "stderr", "-g", "daemon off; master_process off; pid nginx.pid;"))
}

// serveWritersName replaces Docker's DNS: it answers every query with the writers' addresses.
func serveWritersName(t *testing.T) (address string) {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	go func() {
		for query := make([]byte, 512); ; {
			n, from, err := conn.ReadFrom(query)
			if err != nil {
				return
			}
			response := append([]byte{query[0], query[1], 0x81, 0x80, 0, 1, 0, 3, 0, 0, 0, 0}, query[12:max(n, 12)]...)
			for host := byte(2); host <= 4; host++ {
				response = append(response, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 127, 0, 0, host)
			}
			_, _ = conn.WriteTo(response, from) // nginx asks again
		}
	}()
	return conn.LocalAddr().String()
}

func wantPrinted(t *testing.T, cmd *exec.Cmd, want string) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		t.Fatalf("%v: want %q: %v\n%s", cmd.Args[1:], want, err, out)
	}
}

func TestComposeServices(t *testing.T) {
	if testing.Short() {
		t.Skip("needs nginx and PostgreSQL")
	}
	t.Parallel()
	nginx := installed(t, "nginx")
	p := &composeProject{binary: buildBinary(t), dir: t.TempDir(), catalog: pgserver.NewDatabase(t)}
	_, p.port, _ = strings.Cut(testport.Address(t), ":")
	_, p.kafkaPort, _ = strings.Cut(testport.Address(t), ":")
	if err := yaml.Unmarshal([]byte(repositoryFile(t, "docker-compose.yml")), p); err != nil {
		t.Fatal(err)
	}
	servers := []string{"writer-0", "writer-1", "writer-2", "auditor", "reader"}
	up := func() (running []*processes.Process) {
		p.runTokenService(t, composeTokens)
		for _, service := range servers {
			running = append(running, p.start(t, service, p.command(service, p.Services[service].Command...)))
		}
		return running
	}
	running := up()
	p.token = p.runTokenService(t, composeTokens, "print")
	p.startNginx(t, nginx)
	wantPrinted(t, p.command("auditor", "min-ack"), "mirrored")
	for i := range 4 {
		wantPrinted(t, p.onHost("a\nb\n", "append", fmt.Sprint("app/", i), "--ack", "local", "--retry-for", "2m"), "2 rows")
	}
	for _, process := range running {
		if err := process.Kill(); err != nil {
			t.Fatal(err)
		}
	}

	up()
	for _, cmd := range []func() *exec.Cmd{
		func() *exec.Cmd { return p.onHost("", "status") },
		func() *exec.Cmd { return p.command("writer-1", "status") },
		func() *exec.Cmd { return p.command("reader", "status") },
	} {
		eventually(t, "status reaches every writer", func() bool {
			out, _ := cmd().Output()
			return strings.Contains(string(out), "Mirroring is on") && !strings.Contains(string(out), "Cannot query")
		})
	}
	for i := range 4 {
		eventually(t, "the rows are back", func() bool {
			out, _ := p.onHost("", "cat", fmt.Sprint("app/", i)).Output()
			return string(out) == "a\nb\n"
		})
	}
	wantPrinted(t, p.onHost("", "events"), "")
	wantPrinted(t, p.command("writer-0", "salvage", "--all"), "")
	wantPrinted(t, p.onHost("", "topics", "create", "payments"), "payments")
	produce := exec.Command(installed(t, "kcat"), "-P", "-b", composeHosts["writer-0"]+":"+p.kafkaPort, "-t", "payments",
		"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=PLAIN", "-X", "sasl.username=admin", "-X", "sasl.password="+p.token)
	produce.Stdin = strings.NewReader("paid\n")
	wantPrinted(t, produce, "")
	wantPrinted(t, p.onHost("", "cat", "topics/payments/0"), "paid")
	for path, want := range map[string]int{"/": 200, "/v1/streams": 401} {
		if code, body := probeOf("http://"+p.address("nginx"), path); code != want {
			t.Errorf("GET %s without a token: %d %s", path, code, body)
		}
	}
}

func TestComposeGeneratesItsToken(t *testing.T) {
	t.Parallel()
	install := func() *composeProject {
		p := &composeProject{dir: t.TempDir()}
		stopOnError(t, yaml.Unmarshal([]byte(repositoryFile(t, "docker-compose.yml")), p))
		if logged := p.runTokenService(t, composeTokens); logged != "" {
			t.Errorf("the service logs %q", logged)
		}
		p.token = p.runTokenService(t, composeTokens, "print")
		return p
	}
	wantHashes := func(p *composeProject, want int) {
		t.Helper()
		tokens, err := os.ReadFile(filepath.Join(p.dir, "tokens"))
		stopOnError(t, err)
		if n := strings.Count(string(tokens), "sha256:"); n != want {
			t.Errorf("the servers accept %d tokens, want %d", n, want)
		}
	}
	p := install()
	if other := install(); other.token == p.token {
		t.Error("two installations have the same token")
	}
	wantHashes(p, 1)
	file, err := os.Stat(filepath.Join(p.dir, "token"))
	stopOnError(t, err)
	if file.Mode().Perm() != 0o600 {
		t.Errorf("the token has the mode %v", file.Mode())
	}

	own := newKeyring(t, "app append")
	if again := p.runTokenService(t, own.file, "print"); again != p.token {
		t.Error("a restart changed the token")
	}
	wantHashes(p, 2)
	up := startUp(t, t.TempDir(), "--token-file", filepath.Join(p.dir, "tokens"))
	for _, token := range []string{own.from("app"), filepath.Join(p.dir, "token")} {
		cli(t, "row\n", "append", "s", "--server", up.url, "--token-from", token).want(t, exitOK)
	}
	p.runTokenService(t, composeTokens)
	wantHashes(p, 1)
}

func TestUnwritableDirectoryNamesTheUser(t *testing.T) {
	t.Parallel()
	binary, uid := buildBinary(t), os.Geteuid()
	dir, err := os.MkdirTemp("", "strandline-mount") // another user cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Chmod(dir, 0o700); _ = os.RemoveAll(dir) })
	wantPrinted(t, exec.Command("install", "-m", "755", binary, dir), "")
	if err := os.Chmod(dir, 0o555); err != nil {
		t.Fatal(err)
	}
	attributes := &syscall.SysProcAttr{}
	if uid == 0 {
		uid, attributes.Credential = 65534, &syscall.Credential{Uid: 65534, Gid: 65534}
	}
	for _, args := range [][]string{{"up"}, {"up", "--dir", dir}, {"writer", "--dir", dir}} {
		cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "strandline"), with(args, "--http", "127.0.0.1:0")...)
		cmd.Dir, cmd.SysProcAttr = dir, attributes
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), fmt.Sprint("user ", uid)) || !strings.Contains(string(out), dir) {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
}
