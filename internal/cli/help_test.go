package cli

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// TestHelpFits: help through a pipe is wrapped, every command's, and nothing of it is lost.
func TestHelpFits(t *testing.T) {
	var visit func(c *cobra.Command, path []string)
	visit = func(c *cobra.Command, path []string) {
		said := cli(t, "", append(path, "--help")...)
		said.want(t, exitOK, "Usage:")
		for line := range strings.Lines(said.out) {
			if n := len([]rune(strings.TrimRight(line, "\n"))); n > plainWidth {
				t.Errorf("%q: %d wide: %s", path, n, line)
			}
		}
		if !strings.HasPrefix(said.out, c.Short+"\n") || len(c.Short) > 80 {
			t.Errorf("%q: help must start with one short line: %s", path, said.out)
		}
		if !strings.Contains(strings.Join(strings.Fields(said.out), " "), strings.Join(strings.Fields(c.Long), " ")) {
			t.Errorf("%q: help lacks the description: %s", path, said.out)
		}
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden && !strings.Contains(said.out, " --"+f.Name+" ") {
				t.Errorf("%q does not list --%s", path, f.Name)
			}
		})
		for _, sub := range c.Commands() {
			if !slices.Contains(strings.Fields(said.out), sub.Name()) {
				t.Errorf("%q does not list %s", path, sub.Name())
			}
			visit(sub, append(slices.Clone(path), sub.Name()))
		}
	}
	visit((&app{streams: streams{out: io.Discard, err: io.Discard}}).root(), nil)
}

// TestHung: what hangs below a column, and paragraphs.
func TestHung(t *testing.T) {
	if got := hung("  name    what it does in more words than fit", 30); !slices.Equal(got, []string{"  name    what it does in more", "          words than fit"}) {
		t.Errorf("%q", got)
	}
	if got := hung("  an example without any column at all", 30); !slices.Equal(got, []string{"  an example without any", "  column at all"}) {
		t.Errorf("%q", got)
	}
	if got := wrap("a paragraph that is too long\n\nnext", 20); got != "a paragraph that is\ntoo long\n\nnext\n" {
		t.Errorf("%q", got)
	}
}

// commandTree returns cmd and all commands below it.
func commandTree(cmd *cobra.Command) []*cobra.Command {
	out := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		out = append(out, commandTree(sub)...)
	}
	return out
}

func TestHelpExamplesParse(t *testing.T) {
	unused := examples()
	for _, cmd := range commandTree((&app{}).root()) {
		lines := unused[pathOf(cmd)]
		delete(unused, pathOf(cmd))
		if len(lines) == 0 {
			t.Errorf("%s has no example in helpexamples.go", cmd.CommandPath())
		}
		for _, line := range lines {
			args := strings.Fields(line)
			args = args[slices.Index(args, "strandline")+1:]
			if i := slices.IndexFunc(args, func(s string) bool { return s == "<" || s == ">" }); i >= 0 {
				args = args[:i]
			}
			found, rest, err := (&app{}).root().Find(args)
			if err == nil {
				err = errors.Join(found.ParseFlags(rest), found.ValidateArgs(found.Flags().Args()))
			}
			if err != nil || !strings.HasPrefix(pathOf(found), pathOf(cmd)) {
				t.Errorf("%s: invalid example %q: %v", cmd.CommandPath(), line, err)
			}
		}
	}
	if len(unused) > 0 {
		t.Errorf("examples for unknown commands: %v", sorted(unused))
	}
}

func TestHelpListsCommonFlagsFirst(t *testing.T) {
	rest := cli(t, "", "up", "--help").out
	for _, want := range []string{"Examples:", "--http string", "--dir string", "--tls-cert string", "Tuning flags:", "--batch-window"} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%q is missing or out of order", want)
		}
	}
}

func TestSuggestions(t *testing.T) {
	for typed, want := range map[string]string{
		"ls": "streams", "ls --dir d": "streams", "follow": "cat --follow", "follow -f s": "cat --follow", "consumers list": "ls",
	} {
		cli(t, "", strings.Fields(typed)...).want(t, exitUsage, "did you mean "+want+"?")
	}
	for _, cmd := range commandTree((&app{}).root()) {
		if !strings.HasPrefix(cmd.Short, "Permanently") && !strings.HasPrefix(cmd.Short, "Delete") {
			continue
		}
		name := cmd.Name()
		for _, typo := range []string{name + "x", name[1:], name[:len(name)-1]} {
			if slices.Contains(suggestions(cmd.Parent(), typo), name) {
				t.Errorf("%q suggests %s, which deletes data", typo, cmd.CommandPath())
			}
		}
	}
}

func TestCompletion(t *testing.T) {
	t.Setenv("STRANDLINE_CONFIG", "missing.yaml") // invalid settings must not break the shell
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		cli(t, "", "completion", shell).want(t, exitOK, cobra.ShellCompRequestCmd)
	}
	cli(t, "", "completion", "csh").want(t, exitUsage, "csh", "bash")
	for typed, want := range map[string]string{"sta": "status", "topology s": "show", "cat --fo": "--follow", "append s --ack ": "shared"} {
		cli(t, "", strings.Split(cobra.ShellCompRequestCmd+" "+typed, " ")...).want(t, exitOK, want)
	}
}

func TestVersion(t *testing.T) {
	t.Setenv("STRANDLINE_VERSION", "an image's tag") // is no flag's value
	cli(t, "", "--version").want(t, exitOK, "strandline version ", "go1.")
	cli(t, "", "streams", "--dir", t.TempDir()).want(t, exitFailed, "no deployment")
}

func TestCountOf(t *testing.T) {
	for n, want := range map[int64]string{0: "0 rows", 1: "1 row", 2: "2 rows", 1234: "1,234 rows"} {
		if got := countOf(n, "row"); got != want {
			t.Errorf("%d: %q, want %q", n, got, want)
		}
	}
}

func TestFolded(t *testing.T) {
	for text, want := range map[string][]string{
		"":                                       {""},
		"short":                                  {"short"},
		"a column of twenty runes…":              {"a column of twenty", "runes…"},
		"exactly twenty runes is a line":         {"exactly twenty runes", "is a line"},
		"s3:GetBucketObjectLockConfiguration it": {"s3:GetBucketObjectLockConfiguration", "it"},
	} {
		if got := folded(text, 3); !slices.Equal(got, want) { // less than the least
			t.Errorf("%q: %q", text, got)
		}
	}
}

// TestBenchStoreTakesAClass: the same --store as everywhere else, or the URL alone.
func TestBenchStoreTakesAClass(t *testing.T) {
	for _, store := range []string{"standard=file://" + t.TempDir(), "file://" + t.TempDir()} {
		cli(t, "", "bench", "store", "--quick", "--rounds", "1", "--only", "^put 4 KiB x1$", "--store", store).want(t, exitOK, "put 4 KiB")
	}
}
