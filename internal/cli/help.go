package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"runtime/debug"
	"strings"
	"unicode/utf8"

	"github.com/mitchellh/go-wordwrap"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"
)

// version is set with -ldflags -X where the go command cannot see git, as in the Dockerfile.
var version string

// buildVersion is the module's version as the go command stamped it, with the commit.
func buildVersion() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	return fmt.Sprintf("%s (%s)", cmp.Or(version, info.Main.Version), info.GoVersion)
}

const (
	// plainWidth is what help is wrapped to where nobody tells a width: through a pipe.
	plainWidth = 100
	// tableWidth is that of a table with a column of text, which is not read as help is.
	tableWidth = 120
)

// widthOf is the width of the terminal that something is printed to, else plain.
func widthOf(w io.Writer, plain int) int {
	if f := fileOf(w); f != nil {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
			return max(width, 60)
		}
	}
	return plain
}

// printHelp prints the summary, examples and common flags before the details and other flags.
func (a *app) printHelp(cmd *cobra.Command, _ []string) {
	width, out := widthOf(a.out, plainWidth), cmd.OutOrStdout()
	section := func(title string, lines ...string) {
		fmt.Fprintf(out, "\n%s:\n  %s\n", title, strings.Join(lines, "\n  "))
	}
	flags := func(groups ...flagGroup) {
		for _, group := range groups {
			if set := flagsIn(cmd, group); set.HasFlags() {
				fmt.Fprintf(out, "\n%s:\n%s", group, flagHelp(set, width))
			}
		}
	}
	fmt.Fprint(out, wrap(cmd.Short, width))
	section("Usage", usageLine(cmd))
	if lines := examples()[pathOf(cmd)]; len(lines) > 0 {
		section("Examples", lines...) // not wrapped, so that they can be pasted
	}
	for _, group := range commandGroups(cmd) {
		fmt.Fprintf(out, "\n%s:\n", group.title)
		for _, sub := range group.commands {
			fmt.Fprint(out, wrap(fmt.Sprintf("  %-*s  %s", sub.NamePadding(), sub.Name(), sub.Short), width))
		}
	}
	flags(groupCommon, groupLocation)
	if cmd.Long != "" {
		fmt.Fprint(out, "\n", wrap(cmd.Long, width))
	}
	flags(advancedGroups()...)
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(out, "\nRun \"%s COMMAND --help\" for details.\n", cmd.CommandPath())
	}
}

func usageLine(cmd *cobra.Command) string {
	if cmd.HasAvailableSubCommands() {
		return cmd.CommandPath() + " COMMAND [flags]"
	}
	return strings.TrimSuffix(cmd.UseLine(), " [flags]") + " [flags]"
}

// flagHelp wraps twice because pflag stops wrapping at a word that does not fit, such as a URL.
func flagHelp(set *pflag.FlagSet, width int) string {
	return wrap(set.FlagUsagesWrapped(width), width)
}

// wrap folds each line of text to width and keeps its indentation.
func wrap(text string, width int) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.Join(hung(strings.TrimRight(line, " \n"), width), "\n") + "\n")
	}
	return b.String()
}

// column finds where the text of a line's second column begins.
var column = regexp.MustCompile(`^ *\S+( \S+)* {2,}`)

// hung is a line that is wider folded under its indent, or under its second column.
func hung(line string, width int) []string {
	if utf8.RuneCountInString(line) <= width {
		return []string{line}
	}
	at := len(column.FindString(line))
	if at == 0 || at > width/2 {
		at = len(line) - len(strings.TrimLeft(line, " "))
	}
	lines := folded(line[at:], width-at)
	return strings.Split(line[:at]+strings.Join(lines, "\n"+strings.Repeat(" ", at)), "\n")
}

// leastFold is the narrowest column that still reads as text.
const leastFold = 20

// folded is text in lines of width at most; a word that is longer has a line of its own.
func folded(text string, width int) []string {
	return strings.Split(wordwrap.WrapString(text, uint(max(width, leastFold))), "\n")
}
