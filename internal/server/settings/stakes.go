package settings

import "slices"

const dryRun = "dry-run"

// Guards are the flags that decide who has access, or that fall back to another deployment. Every
// command refuses a doubtful value, and an empty one even if it would clear a setting.
func Guards() []string {
	return []string{
		"dir", "config",
		"token-file", "tls-cert", "tls-key", "tls-client-ca", "kafka-client-ca", "allow-remote", "allow-plain-token", "pprof",
		"kafka-principal-rules", "kafka-oidc-issuer", "kafka-oidc-keys", "kafka-oidc-claim", "kafka-oidc-ca", "kafka-keep-sessions",
		"scopes", "streams", "read-streams", "cursors", "expires",
	}
}

// Decisive are the flags that decide what a command deletes or keeps, or where it sends it. A command
// that changes something refuses a doubtful value.
func Decisive() []string {
	return []string{
		// The target.
		"server", "store", "catalog", "catalog-schema", "ca", "kafka-prefix", "class",
		"prefix", "stream", "topic", "name", "epoch", "number", "as", "to", "after", "before", "since", "until",
		"backup", "at", "snapshot", "only", "to-offset", "to-datetime", "part",
		// What is deleted, and when.
		dryRun, "force", "purge", "age", "keep", "set", "reset", "drain", "kafka-offsets-retention", "read-grace", "orphan-grace",
		"retention", "retain-rows", "retain-bytes", "retain-age", "retain-segments", "retain-segment-size", "min-retained-segments",
		// What is stored, and how durably.
		"ack", "otlp-ack", "min-ack", "producer", "sequence", "if-last", "key-field", "time-field", "default-stream", "strict",
		"otlp-deduplicate", "otlp-keep-repeats", "otlp-stream",
	}
}

func isGuard(flag string) bool { return slices.Contains(Guards(), flag) }

// matters reports whether another value of a flag could change what a command deletes, keeps or exposes.
func matters(c Invocation, flag string) bool {
	return isGuard(flag) || !c.ReadOnly && slices.Contains(Decisive(), flag)
}
