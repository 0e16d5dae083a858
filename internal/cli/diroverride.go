package cli

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/settings"
)

// checkDirOverride reports a typed --dir whose bucket is hidden by a variable or the settings file.
// The user probably means a backup, and the command would work on the live deployment. A command that
// changes data refuses, unless it uses the directory for a writer's files.
func (a *app) checkDirOverride(cmd *cobra.Command) error {
	if !a.typed(cmd, "dir") {
		return nil
	}
	bucket := filepath.Join(cmd.Flag("dir").Value.String(), "bucket")
	flag := a.flagOverriding(cmd, bucket)
	if flag == "" {
		return nil
	}
	conflict := fmt.Sprintf("%q is not used, because --%s is set by %s", bucket, flag, a.set.Source(pathOf(cmd), flag))
	if cmd.Name() == "rebuild" {
		return usage("nothing was changed: %s; to rebuild --dir, remove that setting and any for --catalog; to rebuild the other bucket, omit --dir or pass --store", conflict)
	}
	usesWriterFiles := slices.Contains([]string{"up", "writer", "salvage", "quarantine rm"}, pathOf(cmd))
	if !readOnly(cmd) && !usesWriterFiles {
		return usage("nothing was changed: %s; remove that setting to use --dir, or omit --dir", conflict)
	}
	fmt.Fprintf(a.err, "strandline: warning: %s; remove that setting to use --dir\n", conflict)
	return nil
}

// flagOverriding returns the flag, not typed by the user, that leads away from an existing bucket.
func (a *app) flagOverriding(cmd *cobra.Command, bucket string) string {
	info, err := os.Stat(bucket)
	if err != nil || a.typed(cmd, "server") {
		return ""
	}
	// salvage reads --dir and appends to --server.
	if a.inheritedFrom(cmd, "server") != "" && cmd.Flag("server").Value.String() != "" && cmd.Name() != "salvage" {
		return "server"
	}
	stores, err := cmd.Flags().GetStringArray("store")
	if err != nil || a.inheritedFrom(cmd, "store") == "" {
		return ""
	}
	specs, err := node.ParseClasses(stores)
	if err != nil || len(specs) == 0 { // the command reports invalid stores
		return ""
	}
	for _, spec := range specs {
		if slices.ContainsFunc(spec.URLs, func(raw string) bool { return namesDirectory(raw, info) }) {
			return ""
		}
	}
	return "store"
}

// inheritedFrom returns the variable or settings file that sets a flag, or "".
func (a *app) inheritedFrom(cmd *cobra.Command, flag string) string {
	if source := a.set.Source(pathOf(cmd), flag); source.Kind == settings.FromEnv || source.Kind == settings.FromFile {
		return source.String()
	}
	return ""
}

func namesDirectory(storeURL string, dir os.FileInfo) bool {
	u, err := url.Parse(storeURL)
	if err != nil || u.Scheme != "file" {
		return false
	}
	info, err := os.Stat(u.Path)
	return err == nil && os.SameFile(info, dir)
}
