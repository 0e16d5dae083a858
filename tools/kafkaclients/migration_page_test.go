package kafkaclients

import (
	"fmt"
	"io"
	"io/fs"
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

// migrationPage runs the blocks of two guides in one shell, in a directory like Kafka's.
type migrationPage struct {
	t     *testing.T
	dir   string
	shell io.Writer
	runs  int

	dryRun, follow, finishImport                   string // of coming-from-kafka.md
	prepare, reverse, check, stopAndFinish, finish string // of mirrormaker.md
}

func guideBlocks(t *testing.T, name string, want int) (blocks []string) {
	for _, m := range regexp.MustCompile("(?s)```\\w+\n(.*?)\n```").FindAllStringSubmatch(fileText(t, "../../docs/guides/"+name), -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) != want {
		t.Fatalf("%s has %d blocks, and the test runs %d", name, len(blocks), want)
	}
	return blocks
}

func openMigrationPage(t *testing.T, kafka, ours endpoint) *migrationPage {
	blocks := guideBlocks(t, "coming-from-kafka.md", 3)
	p := &migrationPage{t: t, dir: t.TempDir(), dryRun: blocks[0], follow: blocks[1], finishImport: blocks[2]}
	must(t, os.Mkdir(filepath.Join(p.dir, "bin"), 0o700))
	must(t, os.Symlink(binary, filepath.Join(p.dir, "bin", "strandline")))
	for name, e := range map[string]endpoint{"kafka.properties": kafka, "strandline.properties": ours} {
		must(t, os.Rename(writeProperties(t, job{endpoint: e}.javaSettings()), filepath.Join(p.dir, name)))
	}
	p.startShell()
	return p
}

// installMirrorMaker adds what the way back needs.
func (p *migrationPage) installMirrorMaker(kafka, ours endpoint) {
	t, blocks := p.t, guideBlocks(p.t, "mirrormaker.md", 5)
	p.prepare, p.reverse, p.check, p.stopAndFinish = blocks[1], blocks[2], blocks[3], blocks[4]
	_, p.finish, _ = strings.Cut(p.stopAndFinish, "\n")
	config := strings.NewReplacer("kafka.example.com:9092", kafka.Address, "strandline.example.com:9092", ours.Address,
		"TOKEN", ours.Password, "factor = 3", "factor = 1").Replace(blocks[0]) + "\n"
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
	must(t, os.Symlink(requireJava(t).JarDirectory(), filepath.Join(p.dir, "libs")))
	for name, text := range map[string]string{
		"mm2.properties": config,
		// Maven Central has Kafka's jars, but not its scripts.
		"bin/connect-mirror-maker.sh": "#!/bin/sh\nexec java -cp 'libs/*' org.apache.kafka.connect.mirror.MirrorMaker \"$@\"\n",
	} {
		must(t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o700))
	}
	if output, err := exec.Command("go", "-C", "../verifycopy", "build", "-buildvcs=false", "-ldflags=-w", "-o", filepath.Join(p.dir, "bin")).CombinedOutput(); err != nil {
		t.Fatalf("building verifycopy: %v\n%s", err, output)
	}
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
		logs, err := fs.Glob(os.DirFS(p.dir), "*.log")
		must(t, err)
		for _, name := range logs {
			t.Logf("%s:\n%.30000s", name, p.log(name))
		}
	})
}

func (p *migrationPage) log(name string) string { return fileText(p.t, filepath.Join(p.dir, name)) }

// startImporter writes to NAME.log, and puts the process ID into $NAME.
func (p *migrationPage) startImporter(name string) {
	p.run(fmt.Sprintf("touch %[1]s.log; %[2]s >>%[1]s.log 2>&1 & %[1]s=$!", name, p.follow), 0)
}

func (p *migrationPage) awaitLog(name, pattern string) {
	p.t.Helper()
	wanted := regexp.MustCompile(pattern)
	must(p.t, child.Poll(p.t.Context(), patience, name+" has "+pattern, func() (bool, error) { return wanted.MatchString(p.log(name)), nil }))
}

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
