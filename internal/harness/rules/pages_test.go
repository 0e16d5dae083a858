package rules

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// markdownPages returns the text of every page by its path in the repository.
func markdownPages(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for _, pattern := range []string{"*.md", "[a-z]*/*.md", "[a-z]*/*/*.md", "docs/*/*/*.md"} {
		names, err := fs.Glob(os.DirFS(root), pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("found no pages matching %s: %v", pattern, err)
		}
		for _, name := range names {
			pages[name] = string(read(t, name))
		}
	}
	return pages
}

// TestPageLinks checks that relative links lead to a file, and to a heading if they name one.
func TestPageLinks(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^):#]*)(?:#([^)]+))?\)`)
	pages := markdownPages(t)
	for name, text := range pages {
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			target := name
			if m[1] != "" {
				target = path.Join(path.Dir(name), m[1])
			}
			if _, err := os.Stat(path.Join(root, target)); err != nil {
				t.Errorf("%s has a broken link: %v", name, err)
			} else if m[2] != "" && !slices.Contains(anchors(pages[target]), m[2]) {
				t.Errorf("%s links to #%s, which is not a heading in %s", name, m[2], target)
			}
		}
	}
}

var (
	pageHeading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

// anchors returns the link targets that GitHub derives from a page's headings.
func anchors(page string) (names []string) {
	for _, m := range pageHeading.FindAllStringSubmatch(page, -1) {
		names = append(names, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return names
}

// TestPageCommands checks the subcommands, flags and make targets in the pages' code.
func TestPageCommands(t *testing.T) {
	code := regexp.MustCompile("(?s)```sh\n(.*?)```|```.*?```|`([^`]+)`")
	flag := regexp.MustCompile(`(?:^| )--([a-z][a-z0-9-]+)`)
	known, source, makefile := subcommands(t), commandSource(t), string(read(t, "Makefile"))+string(read(t, "tools/released.mk"))
	for name, text := range markdownPages(t) {
		for _, m := range code.FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", ""), -1) {
			for command := range strings.FieldsFuncSeq(m[1]+m[2], func(r rune) bool { return strings.ContainsRune("\n|;#", r) }) {
				program, args, _ := strings.Cut(strings.TrimSpace(command), " ")
				first, _, _ := strings.Cut(args, " ")
				switch {
				case program == "make" && first != "" && !strings.Contains(makefile, "\n"+first+":"):
					t.Errorf("%s: %q names an unknown target", name, command)
				case program == "strandline" && first != "" && first[0] >= 'a' && !slices.Contains(known, first):
					t.Errorf("%s: %q names an unknown subcommand", name, command)
				case program == "strandline" || strings.HasPrefix(program, "--") || slices.Contains(known, program):
					for _, f := range flag.FindAllStringSubmatch(command, -1) {
						if f[1] != "help" && f[1] != "version" && !strings.Contains(source, `"`+f[1]+`"`) {
							t.Errorf("%s: %q names the unknown flag --%s", name, command, f[1])
						}
					}
				}
			}
		}
	}
}

// TestProtocolSections checks that the sections cited in comments exist.
func TestProtocolSections(t *testing.T) {
	citation := regexp.MustCompile(`\b03 §(\d+)`)
	page := string(read(t, "docs/internals/protocols.md"))
	for _, file := range goFiles(t) {
		for _, m := range citation.FindAllStringSubmatch(string(read(t, file)), -1) {
			if !strings.Contains(page, "\n## "+m[1]+". ") {
				t.Errorf("%s cites section %s, which docs/internals/protocols.md does not have", file, m[1])
			}
		}
	}
}

// TestReadmeFigures checks that the README quotes docs/reference/performance.md: the numbers of each
// table row, and of each bold phrase, must follow one another in a row of that page.
func TestReadmeFigures(t *testing.T) {
	number := regexp.MustCompile(`\b\d+(?:[.,]\d+)*k?`)
	numbers := func(text string) string { return " " + strings.Join(number.FindAllString(text, -1), " ") + " " }
	var rows []string
	for line := range strings.Lines(string(read(t, "docs/reference/performance.md"))) {
		if cells := strings.SplitN(line, "|", 3); len(cells) == 3 {
			rows = append(rows, numbers(cells[2]))
		}
	}
	_, section, _ := strings.Cut(string(read(t, "README.md")), "\n## Compared with Apache Kafka\n")
	section, _, _ = strings.Cut(section, "\n## ")
	figures := regexp.MustCompile(`(?m)^\|[^|]*\|(.*\d.*)$|\*\*([^*]+)\*\*`).FindAllStringSubmatch(section, -1)
	if len(figures) == 0 {
		t.Fatal("README.md has no figures under Compared with Apache Kafka")
	}
	for _, m := range figures {
		want := numbers(m[1] + m[2])
		if !slices.ContainsFunc(rows, func(row string) bool { return strings.Contains(row, want) }) {
			t.Errorf("README.md has %q, which is in no table of docs/reference/performance.md", m[0])
		}
	}
}
