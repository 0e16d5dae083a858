package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/server/settings"
)

// flagReview collects the flags that another flag or an argument makes ineffective. It reports those
// on the command line, because a settings file is shared by commands that each need a part of it.
type flagReview struct {
	app   *app
	cmd   *cobra.Command
	found *settings.Findings
	// refuses makes a finding an error.
	refuses bool
}

// refusingIf returns a review for flags that decide what is deleted or kept, if matters is set.
func (r *flagReview) refusingIf(matters bool) *flagReview {
	strict := *r
	strict.refuses = matters
	return &strict
}

func (a *app) checkIneffectiveFlags(found *settings.Findings, cmd *cobra.Command, args []string) {
	r := &flagReview{app: a, cmd: cmd, found: found}
	r.checkTarget()
	if slices.Contains(services(), pathOf(cmd)) {
		r.checkService()
	} else {
		r.checkCommand(args)
	}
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
			r.found.Add(r.refuses, "--%s has no effect %s", name, reason)
		}
	}
}

func (r *flagReview) ignoredWith(other string, flags ...string) {
	reason := "with --" + other
	if source := r.app.inheritedFrom(r.cmd, other); source != "" {
		reason += ", which is set by " + source
	}
	r.ignoredIf(r.on(other), reason+"; remove one of them", flags...)
}

func (r *flagReview) ignoredWithout(other string, flags ...string) {
	r.ignoredIf(r.cmd.Flag(other) != nil && !r.on(other), "without --"+other, flags...)
}

// checkTarget covers the flags that select a deployment.
func (r *flagReview) checkTarget() {
	target := r.refusingIf(!readOnly(r.cmd))
	target.ignoredWith("server", "store", "catalog", "catalog-schema")
	r.ignoredWith("server", "catalog-max-conns", "object-cache-instances", "schema-registry")
	sqlite := !r.on("catalog") || strings.HasPrefix(r.value("catalog"), "sqlite:")
	r.ignoredIf(sqlite && !r.on("server"), "without a PostgreSQL catalog", "catalog-max-conns")
	if !r.on("dir") || r.app.flagOverriding(r.cmd, filepath.Join(r.value("dir"), "bucket")) != "" {
		return // checkDirOverride reports the latter
	}
	isClient := r.cmd.Flag("server") != nil && pathOf(r.cmd) != "status" // which also reads a writer's files
	switch {
	case r.on("server"):
		target.ignoredWith("server", "dir")
	case pathOf(r.cmd) == "doctor":
		r.ignoredWith("store", "dir")
	case isClient:
		namesDeployment := r.app.typed(r.cmd, "store") && r.app.typed(r.cmd, "catalog")
		r.refusingIf(target.refuses && !namesDeployment).ignoredIf(r.on("store") && r.on("catalog"), "with both --store and --catalog; remove it or them", "dir")
	}
}

func (r *flagReview) checkService() {
	r.ignoredWithout("kafka", "kafka-prefix", "kafka-partitions", "kafka-auto-create", "kafka-offsets-retention")
	r.ignoredWithout("kafka-entry", "kafka-entry-shards")
	if !slices.ContainsFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "OTEL_") }) {
		r.ignoredWithout("telemetry-otlp", "telemetry-interval")
	}
	r.refusingIf(true).ignoredWith("otlp-stream", "otlp-stream-attribute")
	if r.on("otlp-keep-repeats") {
		r.refusingIf(true).ignoredWith("otlp-deduplicate", "otlp-keep-repeats")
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
	case "catalog-failover":
		r.needsCommandLine("dismiss-loss")
	case "topics create":
		r.ignoredIf(r.value("max-message-bytes") == "0", "when it is 0, so the default applies", "max-message-bytes")
	case "topics import":
		r.ignoredWith("abandon", "from")
	case "transactions abort":
		if r.cmd.Flags().Changed("number") && r.value("number") == "0" {
			r.found.Add(true, "--number 0 is no transaction; use a number from transactions list, or omit it to abort any open transaction of this ID")
		}
	case "topology set":
		changesEpoch := slices.ContainsFunc([]string{"shards", "class", "settle"}, r.cmd.Flags().Changed)
		r.ignoredIf(!changesEpoch, "without --shards, --class or --settle", "drain")
		for _, limit := range retentionFlags[1:] {
			removesLimit := r.value(limit) == "0" || r.value(limit) == "0s"
			r.refusingIf(true).ignoredIf(r.value("retention") == "keep" && !removesLimit, "with --retention keep, which deletes nothing; use --retention interest", limit)
		}
	case "bench catalog":
		r.ignoredIf(r.value("only") == "sqlite", "with --only sqlite", "catalog")
	}
}

// needsCommandLine reports a setting that the command obeys only as a flag. Without it, the command
// fails or reports a problem where it would have overridden one.
func (r *flagReview) needsCommandLine(name string) {
	if source := r.app.inheritedFrom(r.cmd, name); source != "" && r.on(name) {
		r.found.Add(false, "--%s is set by %s, but this command ignores that setting", name, source)
	}
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
