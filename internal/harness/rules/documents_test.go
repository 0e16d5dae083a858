package rules

import (
	"go/build"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestComposeParses holds the compose file to what it must say: pinned images,
// health checks, and commands that the binary has.
func TestComposeParses(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Image       string
			Build       string
			Command     []string
			Environment map[string]string
			Healthcheck map[string]any
			DependsOn   map[string]struct{ Condition string } `yaml:"depends_on"`
			Ports       []string
			Volumes     []string
		}
		Volumes map[string]any
	}
	if err := yaml.Unmarshal(read(t, "docker-compose.yml"), &file); err != nil {
		t.Fatal(err)
	}
	if len(file.Services) < 2 {
		t.Fatalf("%d services", len(file.Services))
	}
	for name, s := range file.Services {
		if (s.Image == "") == (s.Build == "") {
			t.Errorf("%s: give image or build", name)
		}
		if s.Image != "" && !regexp.MustCompile(`:[^:]*\d`).MatchString(s.Image) {
			t.Errorf("%s: image %s is not pinned to a version", name, s.Image)
		}
		for dependency := range s.DependsOn {
			if _, ok := file.Services[dependency]; !ok {
				t.Errorf("%s depends on %s, which is no service", name, dependency)
			}
		}
		for _, p := range s.Ports {
			if !strings.HasPrefix(p, "127.0.0.1:") {
				t.Errorf("%s: port %s is published beyond loopback, without authentication", name, p)
			}
		}
		for _, v := range s.Volumes {
			volume, _, named := strings.Cut(v, ":")
			if _, ok := file.Volumes[volume]; named && !ok {
				t.Errorf("%s: volume %s is not declared", name, volume)
			}
		}
	}
	ours := 0
	for name, s := range file.Services {
		if s.Build != "." {
			continue
		}
		ours++
		if len(s.Command) == 0 || !slices.Contains(subcommands(t), s.Command[0]) {
			t.Errorf("%s runs %v, which is no subcommand", name, s.Command)
			continue
		}
		for _, arg := range s.Command[1:] {
			if flag, _, _ := strings.Cut(strings.TrimPrefix(arg, "--"), "="); strings.HasPrefix(arg, "-") && !hasFlag(t, flag) {
				t.Errorf("%s gives --%s, which no command has", name, flag)
			}
		}
		for variable := range s.Environment {
			if rest, ok := strings.CutPrefix(variable, "STRANDLINE_"); ok && !hasFlag(t, strings.ToLower(strings.ReplaceAll(rest, "_", "-"))) {
				t.Errorf("%s sets %s, which is no flag", name, variable)
			}
		}
		if len(s.Healthcheck) == 0 {
			t.Errorf("%s has no health check", name)
		}
	}
	if ours != 5 {
		t.Errorf("%d services of ours, want three writers, an auditor and a reader", ours)
	}
}

// TestTextsNameCommands: a command that an error, a help text or a comment tells people to
// run is one that there is, and so is one that a page tells of.
func TestTextsNameCommands(t *testing.T) {
	known := subcommands(t)
	files := slices.Sorted(maps.Keys(markdownPages(t)))
	for _, file := range append(files, goFiles(t)...) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, m := range regexp.MustCompile("(?:`|run |start one with )strandline ([a-z][a-z-]*)").FindAllStringSubmatch(string(read(t, file)), -1) {
			if !slices.Contains(known, m[1]) {
				t.Errorf("%s names strandline %s, which is no subcommand", file, m[1])
			}
		}
	}
}

// TestArchitectureNamesFiles: a file that docs/internals/architecture.md names exists.
func TestArchitectureNamesFiles(t *testing.T) {
	text := string(read(t, "docs/internals/architecture.md"))
	room := ""
	for _, m := range regexp.MustCompile("`([a-z0-9/]+\\.go|[a-z0-9]+(?:/[a-z0-9]+)*)`").FindAllStringSubmatch(text, -1) {
		name := m[1]
		if !strings.HasSuffix(name, ".go") {
			if info, err := os.Stat(filepath.Join(root, name)); err == nil && info.IsDir() {
				room = name
			}
			continue
		}
		_, asRoom := os.Stat(filepath.Join(root, room, name))
		_, asPath := os.Stat(filepath.Join(root, name))
		if asRoom != nil && asPath != nil {
			t.Errorf("docs/internals/architecture.md names %s in %s, which does not exist", name, room)
		}
	}
}

// TestInvariantsNameTests checks that each test named in docs/internals/invariants.md is compiled
// by a plain go test of the package named before it. A trailing * matches a prefix.
func TestInvariantsNameTests(t *testing.T) {
	sources := map[string]string{}
	linux := build.Default
	linux.GOOS = "linux"
	for _, file := range goFiles(t) {
		compiled, err := linux.MatchFile(filepath.Join(root, path.Dir(file)), path.Base(file))
		if err != nil {
			t.Fatal(err)
		}
		if compiled && strings.HasSuffix(file, "_test.go") {
			sources[path.Dir(file)] += string(read(t, file))
		}
	}
	dir := ""
	for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(string(read(t, "docs/internals/invariants.md")), -1) {
		switch name := m[1]; {
		case sources[name] != "":
			dir = name
		case strings.HasPrefix(name, "Test") && !strings.Contains(sources[dir], "\nfunc "+strings.TrimSuffix(name+"(", "*(")):
			t.Errorf("docs/internals/invariants.md names %s, which go test does not run in %s", name, dir)
		}
	}
}

// TestPackageDocsNameFiles: a file that a package's comment names stands beside it.
func TestPackageDocsNameFiles(t *testing.T) {
	for _, doc := range goFiles(t) {
		if path.Base(doc) != "doc.go" {
			continue
		}
		for _, name := range regexp.MustCompile(`[a-z0-9_]+\.go\b`).FindAllString(string(read(t, doc)), -1) {
			if _, err := os.Stat(filepath.Join(root, path.Dir(doc), name)); err != nil {
				t.Errorf("%s names %s: %v", doc, name, err)
			}
		}
	}
}

// subcommands are the names in the binary's source: each file declares its own.
func subcommands(t *testing.T) []string {
	t.Helper()
	names := []string{"completion", "help"} // added by cobra
	for _, m := range regexp.MustCompile(`\bUse:\s+"([a-z-]+)`).FindAllStringSubmatch(commandSource(t), -1) {
		names = append(names, m[1])
	}
	if len(names) < 8 {
		t.Fatalf("found only the subcommands %v", names)
	}
	return names
}

func hasFlag(t *testing.T, name string) bool {
	t.Helper()
	return regexp.MustCompile(`Var\([^\n]*"` + regexp.QuoteMeta(name) + `"`).MatchString(commandSource(t))
}

func commandSource(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	for _, file := range goFiles(t) {
		if strings.HasPrefix(file, "internal/cli/") && !strings.HasSuffix(file, "_test.go") {
			all.Write(read(t, file))
		}
	}
	return all.String()
}

func read(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return b
}
