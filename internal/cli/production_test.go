package cli

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
	collogs "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/strandline/strandline/client"
	processes "github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/harness/tlstest"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
	"github.com/strandline/strandline/segment"
)

// productionGuide follows the guide's numbered steps on one machine.
type productionGuide struct {
	t      *testing.T
	unused []string // the code blocks that have not been run
	places []string // pairs of a name in the guide and its replacement
	dir    string   // stands for /etc/strandline and for the working directory
	env    []string
}

func TestProductionGuide(t *testing.T) {
	t.Parallel()
	page := contentOf(t, "../../docs/guides/production.md")
	steps := page[strings.Index(page, "\n## 1. "):strings.Index(page, "\n## Production checklist")]
	if pages := distinctMatches(`\]\(([^)#]+)`, steps); len(pages) > 1 {
		t.Errorf("the steps may need one other page, but link to %v", pages)
	}
	required := regexp.MustCompile(`(?s)\n### Optional: .*?\n#`).ReplaceAllString(steps, "\n#")
	if lines := regexp.MustCompile("(?m)(?:^|[ `])strandline [a-z].*").FindAllString(required, -1); len(lines) > 6 {
		t.Errorf("the required steps may have six command lines, but have %q", lines)
	}
	installed(t, "curl")
	g := &productionGuide{t: t, dir: t.TempDir(), unused: distinctMatches("(?s)```[a-z]+\n(.*?)```", steps)}
	g.prepareDatabase()
	g.prepareBuckets()
	g.writeSettings()
	writers := g.startServers()

	g.run("echo x | strandline append first")
	eventually(t, "the deployment is healthy", func() bool { return strings.HasPrefix(g.run("strandline status"), "Healthy") })
	if status := g.run("strandline status"); strings.Contains(status, "weaken") || strings.Contains(status, "synchronous") || !strings.Contains(status, "Mirroring is on") {
		t.Errorf("the promise does not hold:\n%s", status)
	}
	g.connectClients(writers)
	g.backUp()
	eventually(t, "du has the requests of all writers and the auditor", func() bool {
		return strings.Contains(g.run("strandline du"), "excludes requests by readers")
	})
	if len(g.unused) > 0 {
		t.Errorf("these blocks were not run: %q", g.unused)
	}
}

func distinctMatches(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		if !slices.Contains(found, m[1]) {
			found = append(found, m[1])
		}
	}
	return found
}

// block returns the code block with a text, after replacing the guide's names.
func (g *productionGuide) block(text string) string {
	g.t.Helper()
	i := slices.IndexFunc(g.unused, func(block string) bool { return strings.Contains(block, text) })
	if i < 0 {
		g.t.Fatalf("the guide has no block with %q", text)
	}
	block := g.unused[i]
	g.unused = slices.Delete(g.unused, i, i+1)
	return strings.NewReplacer(g.places...).Replace(block)
}

func (g *productionGuide) command(script string, env ...string) *exec.Cmd {
	cmd := exec.CommandContext(context.WithoutCancel(g.t.Context()), "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = g.dir, slices.Concat(g.env, env)
	return cmd
}

func (g *productionGuide) run(script string) string {
	g.t.Helper()
	out, err := g.command(script).CombinedOutput()
	if err != nil {
		g.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// start runs a block that has one command, until the test ends.
func (g *productionGuide) start(block string, env ...string) *processes.Process {
	g.t.Helper()
	p, err := processes.Launch(block, filepath.Join(g.t.TempDir(), "log"), g.command("exec "+block, env...))
	stopOnError(g.t, err)
	g.t.Cleanup(func() {
		if err := p.Kill(); err != nil || g.t.Failed() {
			g.t.Logf("%s%v\n%s", block, err, p.Said())
		}
	})
	return p
}

func (g *productionGuide) prepareDatabase() {
	t := g.t
	primary := pgserver.Start(t, pgserver.Options{NoSync: true})
	servers := []*pgserver.Server{primary, primary.Standby(t, false), primary.Standby(t, false)}
	connections := make([]*pgx.Conn, len(servers))
	set := func(server int, line string) {
		for _, statement := range []string{"ALTER SYSTEM SET " + line, "SELECT pg_reload_conf()"} {
			_, err := connections[server].Exec(t.Context(), statement)
			stopOnError(t, err)
		}
	}
	g.places = append(g.places, "host=db-0 user=replicator",
		"host="+strings.Replace(primary.Address(), ":", " port=", 1)+" user=strandline password="+primary.Password(),
		"postgres://strandline@db-0,db-1,db-2/strandline?sslmode=verify-full", pgserver.DSN("postgres", servers...))
	conninfo, names := g.block("primary_conninfo"), g.block("synchronous_standby_names")
	for i, server := range servers {
		conn, err := pgx.Connect(t.Context(), server.DSN())
		stopOnError(t, err)
		t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(t.Context())) }) // the server is removed anyway
		connections[i] = conn
		set(i, names)
	}
	set(1, conninfo)
	set(2, strings.Replace(conninfo, "standby_a", "standby_b", 1))
	eventually(t, "both standbys are in the quorum", func() bool {
		var n int
		stopOnError(t, connections[0].QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'").Scan(&n))
		return n == 2
	})
}

func (g *productionGuide) prepareBuckets() {
	s := realstore.Own(g.t, realstore.KindMinio, false)
	bucket := func() string {
		return "s3://" + s.NewBucket(g.t) + "/prefix?region=us-east-1&endpoint=http://" + s.Endpoint + "&path-style=true"
	}
	g.places = append(g.places, "s3://bucket/prefix?region=eu-central-1", bucket(), "s3://vault/prod?region=eu-central-1", bucket())
	g.env = append(g.env, "AWS_ACCESS_KEY_ID="+s.AccessKey, "AWS_SECRET_ACCESS_KEY="+s.SecretKey, "AWS_EC2_METADATA_DISABLED=true")
}

func (g *productionGuide) writeSettings() {
	t := g.t
	ca := tlstest.NewAuthority(t, "ca")
	cert, key := ca.Issue(t, t.TempDir(), "server", time.Hour)
	for name, source := range map[string]string{"ca.crt": ca.File, "tls.crt": cert, "tls.key": key} {
		putFile(t, filepath.Join(g.dir, name), contentOf(t, source))
	}
	// Nothing listens at the address in the settings. Each server gets its own instead of a machine.
	g.places = append(g.places, "/etc/strandline", g.dir, "0.0.0.0:8420", testport.Address(t))
	g.env = append(g.env, "HOME="+g.dir, "PATH="+filepath.Dir(buildBinary(t))+":"+os.Getenv("PATH"))
	config := putFile(t, filepath.Join(g.dir, "strandline.yaml"), g.block("catalog:"))
	g.run(g.block("token new"))
	g.env = append(g.env, "STRANDLINE_CONFIG="+config)
}

// startServers returns the writers' URLs.
func (g *productionGuide) startServers() string {
	serve := func(name, block string, env ...string) string {
		address := testport.Address(g.t)
		p := g.start(block, append(env, "STRANDLINE_HTTP="+address)...)
		eventually(g.t, name+" is ready", func() bool {
			return p.Ended() || cli(g.t, "", "ready", "--config", filepath.Join(g.dir, "strandline.yaml"), "--server", "https://"+address).code == exitOK
		})
		if p.Ended() {
			g.t.Fatalf("%s has ended", name)
		}
		g.run("STRANDLINE_HTTP=" + address + " strandline ready")
		g.places = append(g.places, name+":8420", address)
		return "https://" + address
	}
	writer := g.block("strandline writer")
	names := []string{"writer-0", "writer-1", "writer-2"}
	urls := make([]string, len(names))
	for i, name := range names {
		kafka := testport.Address(g.t)
		g.places = append(g.places, name+":9092", kafka)
		urls[i] = serve(name, writer, "STRANDLINE_DIR="+g.t.TempDir(), "STRANDLINE_KAFKA="+kafka)
	}
	serve("auditor-0", g.block("strandline auditor"))
	serve("reader-0", g.block("strandline reader"))
	return strings.Join(urls, ",")
}

func (g *productionGuide) connectClients(writers string) {
	t := g.t
	if out := g.run(g.block("curl")); !strings.Contains(out, `"payload":"hello"`) {
		t.Errorf("the writer did not return the row: %s", out)
	}
	fromReader := strings.NewReplacer(g.places...).Replace("strandline cat greetings --token-from app.token --server https://reader-0:8420")
	if out := g.run(fromReader); out != "hello\n" {
		t.Errorf("the reader did not return the row: %s", out)
	}
	token, ca := strings.TrimSpace(contentOf(t, filepath.Join(g.dir, "app.token"))), filepath.Join(g.dir, "ca.crt")
	if !strings.Contains(strings.ReplaceAll(contentOf(t, "production_test.go"), "\n\t", "\n"), g.block("client.New")) {
		t.Error("appendAsInTheGuide differs from the guide")
	}
	stopOnError(t, appendAsInTheGuide(t.Context(), writers, token, []byte(contentOf(t, ca))))

	g.places = append(g.places, "TOKEN", token, "ca.crt", ca)
	g.exportLogs(g.block("OTEL_"))
	conn, err := kafkaclient.Load(putFile(t, filepath.Join(g.dir, "client.properties"), g.block("bootstrap.servers")))
	stopOnError(t, err)
	producer, err := kgo.NewClient(append(conn.Options(), kgo.AllowAutoTopicCreation())...)
	stopOnError(t, err)
	defer producer.Close()
	stopOnError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "clicks", Value: []byte("click")}).FirstErr())

	listed := g.run("strandline streams --long")
	for _, stream := range []string{"first", "greetings", "orders", "otlp-unknown", "topics/clicks/0"} {
		if !strings.Contains(listed, "\n"+stream+" ") {
			t.Errorf("the stream %s is not listed:\n%s", stream, listed)
		}
	}
	if status := g.run("strandline status"); !strings.Contains(status, " 5 streams") && !strings.Contains(status, "(not counting") {
		t.Errorf("status omits new streams silently:\n%s", status)
	}
}

func appendAsInTheGuide(ctx context.Context, writers, token string, caCertificate []byte) error {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(caCertificate)
	c, err := client.New(client.Config{
		URL:   writers,
		HTTP:  &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}},
		Token: func(context.Context) (string, error) { return token, nil },
	})
	if err != nil {
		return err
	}
	_, err = c.Append(ctx, "orders", []segment.Row{{Payload: []byte("one")}}, client.AppendOptions{})
	return err
}

// exportLogs sends one log record as an SDK with these variables does.
func (g *productionGuide) exportLogs(block string) {
	t := g.t
	all, err := kafkaclient.ParseProperties([]byte(block))
	stopOnError(t, err)
	variables := all.Under("OTEL_EXPORTER_OTLP_LOGS_")
	body, err := proto.Marshal(&collogs.ExportLogsServiceRequest{ResourceLogs: []*logsv1.ResourceLogs{{
		ScopeLogs: []*logsv1.ScopeLogs{{LogRecords: []*logsv1.LogRecord{{SeverityText: "INFO"}}}},
	}}})
	stopOnError(t, err)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, variables["ENDPOINT"], bytes.NewReader(body))
	stopOnError(t, err)
	header, err := url.PathUnescape(variables["HEADERS"])
	stopOnError(t, err)
	name, value, _ := strings.Cut(header, "=")
	req.Header.Set(name, value)
	req.Header.Set("Content-Type", "application/x-"+strings.TrimPrefix(variables["PROTOCOL"], "http/"))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(contentOf(t, variables["CERTIFICATE"])))
	resp, err := (&http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}).RoundTrip(req)
	stopOnError(t, err)
	stopOnError(t, resp.Body.Close())
	if resp.StatusCode != http.StatusOK {
		t.Errorf("the OTLP export got %s", resp.Status)
	}
}

func (g *productionGuide) backUp() {
	g.run("echo saved | strandline append greetings --ack shared")
	p := g.start(g.block("backup run"))
	prune := g.block("backup prune")
	read := "strandline cat greetings --backup " + strings.Fields(prune)[3]
	eventually(g.t, "the backup has a snapshot", func() bool { return p.Ended() || g.command(read).Run() == nil })
	g.run(prune)
	if out := g.run(read); !strings.Contains(out, "hello\nsaved\n") {
		g.t.Errorf("the backup has %q", out)
	}
}
