package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (s listedUsers) properties(t *testing.T, user, password string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "client.properties")
	stopOnError(t, os.WriteFile(path, fmt.Appendf(nil, "bootstrap.servers=%s\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;\n",
		s.admin.OptValue(kgo.SeedBrokers).([]string)[0], user, password), 0o600))
	return path
}

func TestTopicsImport(t *testing.T) {
	t.Parallel()
	ctx, source, target := t.Context(), startListedUsers(t), startListedUsers(t)
	from, to := source.properties(t, "root", source.keys.tokens["root"]), target.properties(t, "root", target.keys.tokens["root"])
	run := func(args string) result {
		return cli(t, "", append([]string{"topics", "import", "--from", from, "--to", to}, strings.Fields(args)...)...)
	}
	admin := kadm.NewClient(source.admin)
	_, err := admin.CreateTopics(ctx, 2, 1, nil, "billing-0", "clicks")
	stopOnError(t, err)
	stopOnError(t, source.admin.ProduceSync(ctx, &kgo.Record{Topic: "billing-0"}).FirstErr())
	source.add(t, "billing", 2)
	_, err = admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "limited", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "dummy"}})
	stopOnError(t, err)
	_, err = admin.CreateACLs(ctx, kadm.NewACLs().Allow("User:limited").Topics("clicks").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral))
	stopOnError(t, err)

	run("--to=").want(t, exitUsage, "--to")
	run("--from missing.properties").want(t, exitUsage, "missing.properties")
	run("--abandon").want(t, exitUsage, "names")
	run("--abandon --dry-run clicks").want(t, exitUsage, "--dry-run")
	run("typo").want(t, exitUsage, "typo")
	run("--dry-run --acls").want(t, exitOK, "2 topics, 4 partitions", "3 ACLs", "billing; limited")
	if out := run("--dry-run --json").out; !json.Valid([]byte(out)) || strings.Count(out, `"create"`) != 2 {
		t.Errorf("after a dry run, another printed %s", out)
	}
	run("--finish --acls --json billing-0").want(t, exitOK, `{"event":"finished","topic":"billing-0"`, "Copied 1 ACL;", "OAuth: billing")
	run("--dry-run --acls").want(t, exitOK, "2 ACLs", "already finished")
	run("--verify --finish").want(t, exitUsage, "--verify")
	run("--verify --json").want(t, exitOK, `{"event":"compared","topic":"billing-0"`, `"equal_records":1`)
	run("--verify clicks").want(t, exitFailed, "no import")

	from = source.properties(t, "limited", "dummy")
	run("--finish clicks billing-0").want(t, exitFailed, "Describe on the cluster", "TOPIC_AUTHORIZATION_FAILED")
	run("--abandon clicks --from=").want(t, exitOK, "strandline topics delete clicks")
}
