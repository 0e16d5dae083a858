package cli

import (
	"regexp"
	"slices"

	"github.com/spf13/cobra"
)

// readCommands are run by people who may not operate the deployment, and may have the wrong catalog.
var readCommands = []string{"cat", "tail", "scan", "export", "streams", "consume", "du", "events"}

// rebuildAdvice matches the clause of an error that tells an operator to rebuild. It works on the text,
// because the error may come from a server of any release.
var rebuildAdvice = regexp.MustCompile("(, (or|otherwise|after) (run `?)?|; (stop all|if |run )[^;\n]*?)strandline rebuild[^;\n]*")

// adviceFor replaces the advice to rebuild in a read command's error.
func adviceFor(cmd *cobra.Command, message string) string {
	reads := cmd != nil && slices.Contains(readCommands, cmd.Name())
	if !reads || !rebuildAdvice.MatchString(message) {
		return message
	}
	return rebuildAdvice.ReplaceAllString(message, "") + "\nCheck that you use the deployment's current catalog, or tell its operator (see docs/recovery.md). " +
		"Never use strandline rebuild just to read: it stops the deployment."
}
