package cli

import "github.com/spf13/cobra"

func (a *recoverCommands) backupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Back up a running deployment, and restore from the backup",
		Long: "A backup is a series of snapshots in another bucket or directory. Each snapshot restores a consistent deployment, " +
			"including its topics, groups, users and settings. The catalog needs no backup of its own.",
	}
	return parentCommand(cmd, a.backupRunCommand(), a.backupListCommand(), a.backupVerifyCommand(), a.backupPruneCommand(), a.backupRestoreCommand(), a.backupUndeleteCommand())
}
