package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// flagReview collects the flags that another flag or an argument makes ineffective. It reports those
// on the command line, because a settings file is shared by commands that each need a part of it.
type flagReview struct {
	app      *app
	cmd      *cobra.Command
	warnings []string
}

func (a *app) ineffectiveFlags(cmd *cobra.Command, args []string) []string {
	r := &flagReview{app: a, cmd: cmd}
	r.checkTarget()
	if slices.Contains(services(), pathOf(cmd)) {
		r.checkService()
	} else {
		r.checkCommand(args)
	}
	return r.warnings
}

// value is empty if the command has no such flag.
func (r *flagReview) value(name string) string {
	f := r.cmd.Flag(name)
	if f == nil {
		return ""
	}
	return strings.Join(flagValues(f), ",")
}

func (r *flagReview) on(name string) bool { return r.value(name) != "" && r.value(name) != "false" }

// ignoredIf takes a reason that completes "--flag has no effect".
func (r *flagReview) ignoredIf(applies bool, reason string, flags ...string) {
	for _, name := range flags {
		if applies && r.app.typed(r.cmd, name) && r.value(name) != "" {
			r.warnings = append(r.warnings, fmt.Sprintf("--%s has no effect %s", name, reason))
		}
	}
}

func (r *flagReview) ignoredWith(other string, flags ...string) {
	reason := "with --" + other
	if source := r.app.inheritedFrom(r.cmd, other); source != "" {
		reason += ", which is set by " + source
	}
	r.ignoredIf(r.on(other), reason, flags...)
}

func (r *flagReview) ignoredWithout(other string, flags ...string) {
	r.ignoredIf(r.cmd.Flag(other) != nil && !r.on(other), "without --"+other, flags...)
}

// checkTarget covers the flags that select a deployment.
func (r *flagReview) checkTarget() {
	r.ignoredWith("server", "store", "catalog", "catalog-schema", "catalog-max-conns", "object-cache-instances")
	sqlite := !r.on("catalog") || strings.HasPrefix(r.value("catalog"), "sqlite:")
	r.ignoredIf(sqlite && !r.on("server"), "without a PostgreSQL catalog", "catalog-max-conns")
	if !r.on("dir") || r.app.flagOverriding(r.cmd, filepath.Join(r.value("dir"), "bucket")) != "" {
		return // checkDirOverride reports the latter
	}
	isClient := r.cmd.Flag("server") != nil && pathOf(r.cmd) != "status" // which also reads a writer's files
	switch {
	case r.on("server"):
		r.ignoredWith("server", "dir")
	case pathOf(r.cmd) == "doctor":
		r.ignoredWith("store", "dir")
	case isClient:
		r.ignoredIf(r.on("store") && r.on("catalog"), "with both --store and --catalog", "dir")
	}
}

func (r *flagReview) checkService() {
	r.ignoredWithout("kafka", "kafka-prefix", "kafka-partitions", "kafka-auto-create", "kafka-offsets-retention")
	r.ignoredWithout("kafka-entry", "kafka-entry-shards")
	if !slices.ContainsFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "OTEL_") }) {
		r.ignoredWithout("telemetry-otlp", "telemetry-interval")
	}
	if r.on("otlp-keep-repeats") {
		r.ignoredWith("otlp-deduplicate", "otlp-keep-repeats")
	}
	if pathOf(r.cmd) == "auditor" {
		r.ignoredWith("once", "http")
		r.ignoredWithout("http", "allow-remote", "allow-host", "cors-origin", "pprof", "schema-registry", "tls-cert", "tls-key", "tls-client-ca", "token-file")
	}
}

func (r *flagReview) checkCommand(args []string) {
	switch pathOf(r.cmd) {
	case "cat", "tail", "scan", "consume":
		textFormat := r.value("format") == "lines" || r.value("format") == "raw"
		printsText := r.cmd.Flags().Changed("format") && textFormat
		r.ignoredIf(printsText && r.on("json"), "with --format "+r.value("format"), "json")
	case "explain":
		r.ignoredIf(len(args) == 1, "on an object; give STREAM and POS, or use fsck --deep", "read")
	case "inspect":
		r.ignoredWith("rows", "list")
		r.ignoredIf(slices.ContainsFunc(args, fileExists), "on a local file", "dir", "store", "catalog", "class")
	case "rm":
		r.needsCommandLine("force")
		if len(args) == 1 {
			r.needsCommandLine("dry-run")
		}
	case "catalog-failover":
		r.needsCommandLine("dismiss-loss")
	case "topics create":
		r.ignoredIf(r.value("max-message-bytes") == "0", "when it is 0, so the default applies", "max-message-bytes")
	case "topics import":
		r.ignoredWith("abandon", "from")
	case "transactions abort":
		r.ignoredIf(r.value("number") == "0", "when it is 0, so any open transaction of this ID is aborted", "number")
	case "topology set":
		changesEpoch := slices.ContainsFunc([]string{"shards", "class", "settle"}, r.cmd.Flags().Changed)
		r.ignoredIf(!changesEpoch, "without --shards, --class or --settle", "drain")
		r.ignoredIf(r.value("retention") == "keep", "until you set --retention interest", retentionFlags[1:]...)
	case "bench catalog":
		r.ignoredIf(r.value("only") == "sqlite", "with --only sqlite", "catalog")
	}
}

// needsCommandLine reports a setting that the command obeys only as a flag.
func (r *flagReview) needsCommandLine(name string) {
	if source := r.app.inheritedFrom(r.cmd, name); source != "" && r.on(name) {
		r.warnings = append(r.warnings, fmt.Sprintf("--%s is set by %s, but this command ignores that setting", name, source))
	}
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
