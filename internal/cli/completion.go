package cli

import (
	"errors"

	"github.com/spf13/cobra"
)

const completionName = "completion"

func (a *configureCommands) completionCommand() *cobra.Command {
	return &cobra.Command{
		Use:       completionName + " bash|zsh|fish|powershell",
		Short:     "Print a shell completion script",
		Long:      "Save the script in your shell's completion directory and start a new shell. Bash needs the bash-completion package.",
		ValidArgs: []string{"bash", "zsh", "fish", "powershell"},
		Args:      cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch root := cmd.Root(); args[0] {
			case "bash":
				return root.GenBashCompletionV2(a.out, true)
			case "zsh":
				return root.GenZshCompletion(a.out)
			case "fish":
				return root.GenFishCompletion(a.out, true)
			default:
				return root.GenPowerShellCompletionWithDesc(a.out)
			}
		},
	}
}

// completeFlagValues registers the values of enumerated flags for cmd and its subcommands.
func completeFlagValues(cmd *cobra.Command) error {
	var errs []error
	for name, values := range map[string][]string{
		"ack":         {"local", "mirrored", "shared"},
		"leave-off":   {leaveOffMirror, leaveOffMinAck},
		"otlp-ack":    {"local", "mirrored", "shared"},
		"format":      {"lines", "json", "envelope", "raw"},
		"log-level":   {"debug", "info", "warn", "error"},
		"preallocate": {"auto", "off"},
		"retention":   {"keep", "interest"},
		"scopes":      {"append", "read", "admin"},
	} {
		if cmd.LocalFlags().Lookup(name) != nil {
			errs = append(errs, cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)))
		}
	}
	for _, sub := range cmd.Commands() {
		errs = append(errs, completeFlagValues(sub))
	}
	return errors.Join(errs...)
}
