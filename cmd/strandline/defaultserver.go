package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/check"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/settings"
)

// The commands that can use a server as well as a catalog. Those that delete rows never guess one.
var (
	readingCommands    = []string{"cat", "tail", "scan", "streams", "consume", "cursors ls", "cursors reset", "cursors rm"}
	diagnosticCommands = []string{"status", "events", "explain"}
)

// chooseServer sets --server to append's if a reading command finds no deployment.
func (a *app) chooseServer(cmd *cobra.Command) error {
	diagnostic := slices.Contains(diagnosticCommands, pathOf(cmd))
	if !diagnostic && !slices.Contains(readingCommands, pathOf(cmd)) {
		return nil
	}
	server := cmd.Flag("server").Value
	if slices.ContainsFunc([]string{"dir", "store", "catalog"}, func(flag string) bool {
		return a.set.Source(pathOf(cmd), flag).Kind != settings.FromDefault
	}) {
		if diagnostic && !a.typed(cmd, "server") {
			return server.Set("") // the catalog also answers while the servers are down
		}
		return nil
	}
	if _, err := os.Stat(node.DefaultDir()); server.String() != "" || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	appendCmd, _, err := cmd.Root().Find([]string{"append"})
	if err != nil {
		return err
	}
	a.defaultServer = true
	return server.Set(appendCmd.Flag("server").Value.String())
}

// explainDefaultServer reports that neither place that a command looked in has a deployment.
func (a *app) explainDefaultServer(err error) error {
	if !a.defaultServer || !errors.Is(err, client.ErrUnreachable) {
		return err
	}
	return &exitError{code: exitFailed, err: fmt.Errorf("%w: the directory %s does not exist, and the default server failed: %w\nTo use another deployment, set --server or --dir; or start one with strandline up",
		check.ErrNoDeployment, node.DefaultDir(), err)}
}
