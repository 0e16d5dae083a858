// Package cli is the strandline command, with a
// subcommand per file. It only wires: flags in, rooms called, results out.
//
//	root.go      global flags, environment, exit codes
//	backend.go   a deployment from flags: internal/node opens and runs it
//	output.go    tables for people, JSON for machines, progress on a terminal
//
// The other files are a subcommand each, of their name. What several share, beside those:
//
//	settings.go        flags, variables and the file (internal/server/settings); config.go shows them
//	service.go         a process that owns shards: up.go, writer.go, owner.go, nextepoch.go
//	leftshards.go      rows on its disk of shards that it was not started with
//	listen.go          the flags of HTTP, which internal/server serves; pulse.go: /readyz
//	ports.go           is anybody listening there already?
//	access.go          who may call us; accesscaller.go who we are to others
//	otlp.go            logs in, and on to the owner of their shard
//	kafka.go           the Kafka listener
//	kafkalogin.go      its client certificates and OAuth
//	telemetry.go       what metrics and traces look at
//	auditorflags.go    the duties' knobs; auditorserve.go an auditor's routes
//	client.go          commands through a server; owners.go who answers for a shard
//	append.go, catrows.go   rows in, rows out
//	target.go, defaultserver.go   where requests go without --server
//	alarms.go, statuslocal.go, unread.go, untaken.go   how status is printed (internal/server/health decides it); doctorprint.go: what doctor says
//	exit.go, help.go   exit codes, help
package cli
