package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/server/settings"
)

// The commands that can use a server as well as a catalog. Those that delete rows never guess one.
var (
	readingCommands = []string{"cat", "tail", "scan", "streams", "du", "consume", "cursors ls", "cursors reset", "cursors rm"}
	// These prefer a configured catalog to a server that is only a setting.
	catalogFirstCommands = []string{"status", "events", "explain", "export"}
)

// writingCommands need a writer, and have no flags for a catalog.
var writingCommands = []string{"append", "backup undelete"}

// serverDialTime limits the check of whether the configured server is running.
const serverDialTime = 2 * time.Second

// chooseServer decides where every command goes if --server is not set:
//
//   - A writing command goes to the writers of the catalog that status would read; see findWriters.
//   - Without such a catalog it goes to the server on this machine, as ready always does.
//   - A reading command that finds no deployment goes where append would.
//
// For a command without that flag, it notes a server that is set instead of a deployment.
func (a *app) chooseServer(cmd *cobra.Command) error {
	writes := slices.Contains(writingCommands, pathOf(cmd))
	if !writes && pathOf(cmd) != "ready" {
		return a.chooseServerOrCatalog(cmd)
	}
	if writes && !a.hasServer(pathOf(cmd)) {
		a.writersIn = a.configuredCatalog()
	}
	return cmd.Flag("server").Value.Set(a.serverOf(pathOf(cmd)))
}

func (a *app) hasServer(command string) bool {
	return a.set.Source(command, "server").Kind != settings.FromDefault
}

// serverOf returns the server that is set for a command, or else the one on this machine.
func (a *app) serverOf(command string) string {
	if a.hasServer(command) {
		return a.setting(command, "server")
	}
	return a.localServer()
}

func (a *app) chooseServerOrCatalog(cmd *cobra.Command) error {
	catalogFirst := slices.Contains(catalogFirstCommands, pathOf(cmd))
	if slices.ContainsFunc([]string{"dir", "store", "catalog"}, func(flag string) bool {
		return a.set.Source(pathOf(cmd), flag).Kind != settings.FromDefault
	}) {
		if catalogFirst && !a.typed(cmd, "server") {
			return cmd.Flag("server").Value.Set("") // the catalog also answers while the servers are down
		}
		return nil
	}
	if _, err := os.Stat(node.DefaultDir()); !errors.Is(err, fs.ErrNotExist) {
		return a.refuseIgnoredServer(cmd)
	}
	switch server, configured := cmd.Flag("server"), a.serverOf("append"); {
	case server == nil && a.hasServer("append"):
		a.unusableServer = configured
	case (catalogFirst || slices.Contains(readingCommands, pathOf(cmd))) && server.Value.String() == "":
		a.defaultServer = true
		return server.Value.Set(configured)
	}
	return nil
}

// refuseIgnoredServer keeps a command that changes data from using the default directory when the
// settings name a server, which may belong to another deployment.
func (a *app) refuseIgnoredServer(cmd *cobra.Command) error {
	needsCatalog := cmd.Flag("server") == nil && cmd.Flag("dir") != nil
	if !needsCatalog || readOnly(cmd) || slices.Contains(services(), pathOf(cmd)) {
		return nil
	}
	source, found := a.set.Offered(pathOf(cmd), "server")
	if !found {
		return nil
	}
	return usage("nothing was changed: %s names a server, but this command needs the catalog; to use the deployment here, pass --dir %s, and otherwise set --catalog and --store",
		source, node.DefaultDir())
}

// checkNewDeployment keeps a command from creating a deployment in the default directory when the
// user means the one behind a running server. If that server is not running yet, it only says so.
func (a *configureCommands) checkNewDeployment(ctx context.Context) error {
	if a.unusableServer == "" {
		return nil
	}
	if u, err := url.Parse(a.unusableServer); err == nil && u.Host != "" {
		dialer := net.Dialer{Timeout: serverDialTime}
		if conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), u.Scheme))); err == nil {
			_ = conn.Close() // nothing was sent
			return check.ErrNoDeployment
		}
	}
	fmt.Fprintf(a.err, "strandline: note: creating a deployment in %s; this command does not use %s\n", node.DefaultDir(), a.serverSetting())
	return nil
}

func (a *app) serverSetting() string {
	return fmt.Sprintf("the server setting (%s)", a.set.Source("append", "server"))
}

// explainDefaultServer reports that neither place that a command looked in has a deployment, or
// that the command cannot use the server that is set.
func (a *app) explainDefaultServer(err error) error {
	if a.unusableServer != "" && errors.Is(err, check.ErrNoDeployment) {
		return &exitError{code: exitCode(err), err: fmt.Errorf("%w: the directory %s does not exist, and this command needs the catalog, so it cannot use %s\nRun it on a server's host or in its container, or set --dir, or --catalog and --store",
			check.ErrNoDeployment, node.DefaultDir(), a.serverSetting())}
	}
	if !a.defaultServer || !errors.Is(err, client.ErrUnreachable) {
		return err
	}
	return &exitError{code: exitFailed, err: fmt.Errorf("%w: the directory %s does not exist, and the default server failed: %w\nTo use another deployment, set --server or --dir; or start one with strandline up",
		check.ErrNoDeployment, node.DefaultDir(), err)}
}
