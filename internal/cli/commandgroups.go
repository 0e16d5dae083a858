package cli

// Each group of commands has a type for the methods that only its commands use. A method belongs
// on app only if several groups need it.
type (
	// serverCommands run until they are stopped: up, writer, auditor, reader and cache.
	serverCommands struct{ *app }
	// rowCommands append, read and export rows, and manage cursors and consumers.
	rowCommands struct{ *app }
	// kafkaCommands manage topics, groups and transactions.
	kafkaCommands struct{ *app }
	// deleteCommands are retention, trim and rm.
	deleteCommands struct{ *app }
	// configureCommands change a deployment, or manage settings and tokens.
	configureCommands struct{ *app }
	// diagnoseCommands report on a deployment or its store.
	diagnoseCommands struct{ *app }
	// recoverCommands back up, rebuild and salvage.
	recoverCommands struct{ *app }
	// benchCommands are drive and bench.
	benchCommands struct{ *app }
)
