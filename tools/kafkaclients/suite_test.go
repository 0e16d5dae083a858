package kafkaclients

import (
	"bytes"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/effort"
)

const suiteList = "testdata/franz-go.txt"

// Outcomes in suiteList. The first two are those that go test prints.
const (
	passes  = "PASS"
	skips   = "SKIP"
	omitted = "OMIT"
)

// TestFranzGoSuite runs the integration tests of the pinned franz-go module.
func TestFranzGoSuite(t *testing.T) {
	effort.KafkaEcosystem(t)
	want, tests := readSuiteList(t), filepath.Join(t.TempDir(), "kgo.test")
	if output, err := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-w", "-o", tests, "github.com/twmb/franz-go/pkg/kgo").CombinedOutput(); err != nil {
		t.Fatalf("build franz-go's tests: %v\n%s", err, output)
	}
	listed, err := exec.Command(tests, "-test.list", "^(Test|Fuzz)").Output()
	must(t, err)
	exist := strings.Fields(string(listed))
	var selected []string
	for _, name := range exist {
		if want[name] == "" {
			t.Errorf("%s does not list %s; read the test and add it", suiteList, name)
		} else if want[name] != omitted {
			selected = append(selected, name)
		}
	}

	// Some tests wait for thousands of acknowledgements in turn, which would each take 250 ms.
	s := up(t)
	// Many tests allow only seconds for a response, so they run while nothing else does. These three
	// have no deadlines and cause most of the load.
	heavy := []string{"TestClient_Produce", "TestGroupETL", "TestTxnEtl"}
	output := runSuite(t, s, tests, slices.DeleteFunc(selected, func(name string) bool { return slices.Contains(heavy, name) }))
	t.Parallel()
	output += runSuite(t, s, tests, heavy)
	got := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^ *--- (\w+): (\S+)`).FindAllStringSubmatch(output, -1) {
		if got[m[2]] = m[1]; want[m[2]] == "" && m[1] != passes {
			t.Errorf("%s: got %s, want %s", m[2], m[1], passes)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if want[name] == omitted && !slices.Contains(exist, name) {
			t.Errorf("%s lists %s, which does not exist", suiteList, name)
		} else if want[name] != omitted && got[name] != want[name] {
			t.Errorf("%s: got %q, want %s", name, got[name], want[name])
		}
	}
	t.Log(output)
}

func runSuite(t *testing.T, s server, binary string, names []string) string {
	t.Helper()
	var output bytes.Buffer
	cmd := exec.Command(binary, "-test.v", "-test.parallel=4", "-test.timeout=15m", "-test.run=^("+strings.Join(names, "|")+")$")
	cmd.Env = []string{"KGO_SEEDS=" + s.Address, "KGO_TEST_RF=1", "KGO_TEST_RECORDS=5000", "KGO_LOG_LEVEL=none"}
	cmd.Stdout, cmd.Stderr = &output, &output
	gone, err := child.Start(cmd)
	must(t, err)
	if <-gone; !cmd.ProcessState.Success() {
		t.Errorf("franz-go's tests ended with %v", cmd.ProcessState)
	}
	return output.String()
}

// readSuiteList returns the expected outcome of each listed test and subtest.
func readSuiteList(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile(suiteList)
	must(t, err)
	outcomes, outcome := map[string]string{}, ""
	for line := range strings.Lines(string(text)) {
		switch {
		case strings.HasPrefix(line, "\t"):
			for name := range strings.FieldsSeq(line) {
				outcomes[name] = outcome
			}
		case line != "\n" && line[0] != '#':
			outcome, _, _ = strings.Cut(line, ":")
		}
	}
	return outcomes
}
