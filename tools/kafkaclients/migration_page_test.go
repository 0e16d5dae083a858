package kafkaclients

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/strandline/strandline/internal/harness/apachekafka"
	"github.com/strandline/strandline/internal/harness/child"
)

// migrationTimings shorten MirrorMaker's intervals, and keep a starved machine from looking like a failure.
const migrationTimings = `
emit.checkpoints.interval.seconds = 1
sync.group.offsets.interval.seconds = 1
refresh.groups.interval.seconds = 2
sync.topic.configs.interval.seconds = 2
admin.timeout.ms = 180000
CLUSTER.offset.flush.interval.ms = 1000
CLUSTER.offset.flush.timeout.ms = 120000
CLUSTER.task.shutdown.graceful.timeout.ms = 120000
CLUSTER.session.timeout.ms = 60000
CLUSTER.worker.sync.timeout.ms = 120000
CLUSTER.scheduled.rebalance.max.delay.ms = 0
CLUSTER.plugin.discovery = service_load
`

// migrationPage runs the blocks of docs/guides/coming-from-kafka.md in one shell, in a directory like Kafka's.
type migrationPage struct {
	t     *testing.T
	dir   string
	shell io.Writer
	runs  int

	start, check, stopAndFinish, finish, reverse string
}

func openMigrationPage(t *testing.T, kafka, ours endpoint) *migrationPage {
	var blocks []string
	for _, m := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(fileText(t, "../../docs/guides/coming-from-kafka.md"), -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) != 5 {
		t.Fatalf("the page has %d blocks, and the test runs 5", len(blocks))
	}
	p := &migrationPage{t: t, dir: t.TempDir(), start: blocks[1], check: blocks[2], stopAndFinish: blocks[3], reverse: blocks[4]}
	_, p.finish, _ = strings.Cut(strings.TrimSpace(blocks[3]), "\n")
	config := strings.NewReplacer("kafka.example.com:9092", kafka.Address, "strandline.example.com:9092", ours.Address,
		"TOKEN", ours.Password, "factor = 3", "factor = 1").Replace(blocks[0])
	if strings.Count(config, "bootstrap.servers = 127.") != 2 {
		t.Fatalf("the page's addresses were not replaced:\n%s", config)
	}
	for name, value := range (job{endpoint: kafka}).javaSettings() {
		config += fmt.Sprintf("kafka.%s = %s\n", name, value)
	}
	config += "strandline.ssl.truststore.type = PEM\nstrandline.ssl.truststore.location = " + ours.CA
	for _, cluster := range []string{"kafka", "strandline"} {
		config += strings.ReplaceAll(migrationTimings, "CLUSTER", cluster)
	}
	must(t, os.Mkdir(filepath.Join(p.dir, "bin"), 0o700))
	must(t, os.Symlink(requireJava(t).JarDirectory(), filepath.Join(p.dir, "libs")))
	for name, text := range map[string]string{
		"mm2.properties": config, "mm2.log": "",
		// Maven Central has Kafka's jars, but not its scripts.
		"bin/connect-mirror-maker.sh": "#!/bin/sh\nexec java -cp 'libs/*' org.apache.kafka.connect.mirror.MirrorMaker \"$@\"\n",
	} {
		must(t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o700))
	}
	if output, err := exec.Command("go", "-C", "../verifycopy", "build", "-buildvcs=false", "-ldflags=-w", "-o", filepath.Join(p.dir, "bin")).CombinedOutput(); err != nil {
		t.Fatalf("building verifycopy: %v\n%s", err, output)
	}
	p.startShell()
	return p
}

func (p *migrationPage) startShell() {
	t, cmd := p.t, exec.Command("sh", "-c", "sh; kill -KILL 0") // the process group ends with the input, even if the test is killed
	options := append(apachekafka.QuickStart(), "-XX:-UsePerfData", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")
	cmd.Dir, cmd.Env = p.dir, append(os.Environ(), "JDK_JAVA_OPTIONS="+strings.Join(options, " "), "PATH="+filepath.Join(p.dir, "bin")+":"+os.Getenv("PATH"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())
	p.shell = input
	t.Cleanup(func() {
		must(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL))
		_ = cmd.Wait() // it reports the signal
		t.Logf("MirrorMaker's log:\n%.30000s", p.log())
	})
}

func (p *migrationPage) log() string { return fileText(p.t, filepath.Join(p.dir, "mm2.log")) }

// run requires a block's exit code and parts of its output, and returns the output.
func (p *migrationPage) run(block string, code int, parts ...string) (output string) {
	t := p.t
	t.Helper()
	p.runs++
	name := fmt.Sprint("output", p.runs)
	_, err := fmt.Fprintf(p.shell, "{ %s\necho \"exit $?\"; } </dev/null >running 2>&1; mv running %s\n", block, name)
	must(t, err)
	must(t, child.Poll(t.Context(), 2*patience, block, func() (bool, error) {
		text, err := os.ReadFile(filepath.Join(p.dir, name))
		output = string(text)
		return err == nil, err
	}))
	t.Logf("%s\n%s", strings.TrimSpace(block), output)
	for _, part := range append(slices.Clone(parts), fmt.Sprintln("exit", code)) {
		if !strings.Contains(output, part) {
			t.Fatalf("the output lacks %q", part)
		}
	}
	return output
}

func fileText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}
