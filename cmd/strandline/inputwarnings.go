package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/service/settings"
)

func (a *app) warnf(format string, args ...any) {
	fmt.Fprintf(a.err, "strandline: warning: %s\n", printable.Text(fmt.Sprintf(format, args...)))
}

// warnOfInput reports input that the command accepts, but drops or may misread. It refuses nothing,
// because scripts may rely on such command lines.
func (a *app) warnOfInput(cmd *cobra.Command, args []string) {
	warnings := a.inputWarnings(cmd, a.args, args)
	if cmd.Name() == configName {
		warnings = append(warnings, a.configWarnings(cmd, args)...)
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
}

func (a *app) inputWarnings(cmd *cobra.Command, line, args []string) []string {
	warnings := a.set.Warnings(settings.Command{Path: pathOf(cmd), Flags: cmd.Flags()}, line)
	return append(warnings, a.ineffectiveFlags(cmd, args)...)
}

// configWarnings are those of the command that config is asked about.
func (a *app) configWarnings(config *cobra.Command, args []string) []string {
	words, own := configArgs(config, args)
	cmd, _, err := config.Root().Find(words)
	if err != nil || len(words) == 0 || pathOf(cmd) != strings.Join(words, " ") {
		return nil
	}
	warnings := a.inputWarnings(cmd, own, cmd.Flags().Args())
	if n := cmd.Flags().NArg(); n > 0 {
		warnings = append(warnings, fmt.Sprintf("config checks only flags, and ignores %s after --", countOf(n, "argument")))
	}
	return warnings
}
