package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

func unknownCommand(cmd *cobra.Command, word string) error {
	hint := ""
	if near := suggestions(cmd, word); len(near) > 0 {
		hint = "; did you mean " + strings.Join(near, " or ") + "?"
	}
	return usage("unknown command %q for %q%s (see %s --help)", word, cmd.CommandPath(), hint, cmd.CommandPath())
}

// suggestions returns what the user may have meant by an unknown subcommand of cmd.
// It never returns a command that deletes data.
func suggestions(cmd *cobra.Command, word string) []string {
	synonyms := map[string]string{
		"ls": "streams", "list": "streams", "topic": "topics", "group": "groups", "lag": "groups",
		"follow": "cat --follow",
		"read":   "cat", "get": "cat", "head": "cat --limit",
		"write": "append", "put": "append", "produce": "append",
		"serve": "up", "start": "up", "run": "up",
		"health": "status", "check": "fsck", "compact": "auditor --once", "version": "--version",
		"cursors list": "ls", "retention list": "ls", "retention show": "ls",
		"consumers list": "ls", "quarantine list": "ls", "topology ls": "show", "topology list": "show", "topology get": "show",
	}
	if meant, ok := synonyms[strings.TrimSpace(pathOf(cmd)+" "+strings.ToLower(word))]; ok {
		return []string{meant}
	}
	cmd.SuggestionsMinimumDistance = 2 // cobra applies its default only to its own error message
	return slices.DeleteFunc(cmd.SuggestionsFor(word), func(name string) bool {
		setsRetention := cmd.Name() == "retention" && name == "set"
		return setsRetention || slices.Contains([]string{"rm", "delete", "trim", "erase", "accept-loss", "prune"}, name)
	})
}
