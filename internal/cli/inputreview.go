package cli

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/server/settings"
)

func (a *app) warnf(format string, args ...any) {
	fmt.Fprintf(a.err, "strandline: warning: %s\n", printable.Text(fmt.Sprintf(format, args...)))
}

// readOnly reports whether a command changes no stored data. A command that is not listed counts as
// changing some.
func readOnly(cmd *cobra.Command) bool {
	group, _, _ := strings.Cut(pathOf(cmd), " ")
	return cmd.HasSubCommands() ||
		slices.Contains([]string{"ls", "list", "describe", "show", "status", "verify", "pull"}, cmd.Name()) ||
		slices.Contains([]string{
			"cat", "tail", "scan", "streams", "du", "events", "explain", "fsck", "inspect", "doctor", "ready", "reader",
			"token", "help", configName,
			"bench", "drive", // these change only their own data
		}, group)
}

// reviewInput refuses input that would be dropped or misread, if that could change what is deleted, kept
// or exposed. It warns of other such input.
func (a *app) reviewInput(cmd *cobra.Command, args []string) error {
	found := a.findings(cmd, a.args, args)
	if err := found.Err(); err != nil {
		return usage("%w", err)
	}
	warnings := found.Warnings
	if cmd.Name() == configName {
		warnings = append(warnings, a.reviewForConfig(cmd, args)...)
	}
	isService := slices.Contains(services(), pathOf(cmd))
	log, err := a.logger()
	if err != nil && !isService && cmd.Name() != configName { // those refuse it
		warnings = append(warnings, err.Error())
	}
	for _, warning := range warnings {
		if isService && err == nil {
			log.Warn("check the settings", "warning", warning)
		} else {
			a.warnf("%s", warning)
		}
	}
	return nil
}

func (a *app) findings(cmd *cobra.Command, line, args []string) *settings.Findings {
	command := settings.Command{Path: pathOf(cmd), Flags: cmd.Flags()}
	found := a.set.Review(settings.Invocation{Command: command, Line: line, ReadOnly: readOnly(cmd)})
	if name, set := os.LookupEnv(settings.FileVariable); set && name == "" && a.config == "" && !readOnly(cmd) {
		found.Add(true, "env %s is empty; name a settings file, or unset it", settings.FileVariable)
	}
	a.checkIneffectiveFlags(found, cmd, args)
	return found
}

// reviewForConfig reviews the commands that config checks. It adds their errors to the faults of the settings.
func (a *app) reviewForConfig(config *cobra.Command, args []string) (warnings []string) {
	words, own := configArgs(config, args)
	for _, path := range a.checked(strings.Join(words, " ")) {
		cmd, _, err := config.Root().Find(strings.Fields(path))
		if err != nil || pathOf(cmd) != path { // configOf reports it
			continue
		}
		found := a.findings(cmd, own, cmd.Flags().Args())
		if n := cmd.Flags().NArg(); n > 0 {
			found.Add(false, "config checks only flags, and ignores %s after --", countOf(n, "argument"))
		}
		a.settingsFault = errors.Join(a.settingsFault, found.Err())
		warnings = append(warnings, found.Warnings...)
	}
	return warnings
}
