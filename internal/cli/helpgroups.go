package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// addGroup adds commands that help lists under one heading.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
}

type commandGroup struct {
	title    string
	commands []*cobra.Command
}

// commandGroups returns cmd's visible subcommands by heading.
func commandGroups(cmd *cobra.Command) []commandGroup {
	var out []commandGroup
	for _, g := range slices.Concat(cmd.Groups(), []*cobra.Group{{Title: "Commands"}}) {
		commands := slices.DeleteFunc(slices.Clone(cmd.Commands()), func(sub *cobra.Command) bool {
			return sub.GroupID != g.ID || !sub.IsAvailableCommand()
		})
		if len(commands) > 0 {
			out = append(out, commandGroup{g.Title, commands})
		}
	}
	return out
}

// flagGroup is the heading under which help lists a flag.
type flagGroup string

const (
	groupCommon     flagGroup = "Flags"
	groupLocation   flagGroup = "Deployment flags"
	groupSecurity   flagGroup = "Authentication and TLS flags"
	groupKafka      flagGroup = "Kafka flags"
	groupOTel       flagGroup = "OpenTelemetry flags"
	groupCompaction flagGroup = "Compaction and deletion flags"
	groupTuning     flagGroup = "Tuning flags"
	groupGlobal     flagGroup = "Global flags"
)

// advancedGroups follow a command's common flags and description, in this order.
func advancedGroups() []flagGroup {
	return []flagGroup{groupSecurity, groupKafka, groupOTel, groupCompaction, groupTuning, groupGlobal}
}

// groupOfFlag classifies a flag. One that is not listed here is a tuning flag of a server,
// or a common flag of any other command.
func groupOfFlag(cmd *cobra.Command, name string) flagGroup {
	switch name {
	case "help", "version", "config", "json", "log-level":
		return groupGlobal
	case "dir", "store", "catalog":
		if cmd.Flag("store") != nil && cmd.Flag("catalog") != nil {
			return groupLocation
		}
		return groupCommon
	case "no-catalog", "backup", "at":
		if cmd.Flag("no-catalog") != nil {
			return groupLocation
		}
	case "cors-origin", "token-file", "token-from", "tls-cert", "tls-key", "tls-client-ca", "ca", "client-cert", "client-key", "allow-plain-token", "allow-remote", "allow-host":
		return groupSecurity
	case "catalog-max-conns", "catalog-schema", "object-cache-instances":
		return groupTuning
	case "http", "advertise", "ack", "shards", "shard-index", "shard-count", "steal",
		"once", "linger", "dry-run", "duty", "sweep", "listen", "cache-dir", "cache-bytes":
		return groupCommon
	}
	if !slices.Contains(services(), pathOf(cmd)) {
		return groupCommon
	}
	switch prefix, _, _ := strings.Cut(name, "-"); prefix {
	case "kafka", "schema", "zone":
		return groupKafka
	case "otlp", "telemetry":
		return groupOTel
	case "auditor", "budget", "express", "gc", "pack", "settle", "stream", "tail":
		return groupCompaction
	}
	return groupTuning
}

// flagsIn returns cmd's visible flags in one group, including inherited flags.
func flagsIn(cmd *cobra.Command, group flagGroup) *pflag.FlagSet {
	out := pflag.NewFlagSet(string(group), pflag.ContinueOnError)
	add := func(f *pflag.Flag) {
		if !f.Hidden && groupOfFlag(cmd, f.Name) == group {
			out.AddFlag(f)
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	return out
}
