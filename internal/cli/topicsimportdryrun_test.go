package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestImportDryRunReportsAllMissingRights(t *testing.T) {
	t.Parallel()
	ctx, source, target := t.Context(), startListedUsers(t), startListedUsers(t)
	admin := kadm.NewClient(source.admin)
	_, err := admin.CreateTopics(ctx, 1, 1, nil, "clicks")
	stopOnError(t, err)
	stopOnError(t, admin.CommitAllOffsets(ctx, "readers", kadm.Offsets{"clicks": {0: {Topic: "clicks"}}}))
	source.add(t, "billing", 1)
	for _, s := range []listedUsers{source, target} {
		admin := kadm.NewClient(s.admin)
		_, err = admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "limited", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "dummy"}})
		stopOnError(t, err)
		_, err = admin.CreateACLs(ctx, kadm.NewACLs().Allow("User:limited").Topics("clicks").Groups("*").Clusters().
			Operations(kadm.OpDescribe, kadm.OpDescribeConfigs, kadm.OpCreate, kadm.OpAlterConfigs).ResourcePatternType(kadm.ACLPatternLiteral))
		stopOnError(t, err)
	}
	args := []string{"topics", "import", "--from", source.properties(t, "limited", "dummy"), "--to", target.properties(t, "limited", "dummy"), "--dry-run"}
	cli(t, "", append(args, "--set", "retention.ms")...).want(t, exitUsage, "--set", "NAME=VALUE")
	cli(t, "", append(args, "--acls", "--set", "retention.ms=soon")...).want(t, exitFailed,
		"read it in the source", "read it in the target", "WRITE", "Read on the group", "Alter on the cluster", "--reset clicks:retention.ms")
}
