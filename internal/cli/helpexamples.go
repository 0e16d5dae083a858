package cli

// examples returns the example command lines for help and docs/reference/cli.md, by command path.
func examples() map[string][]string {
	return map[string][]string{
		"": {
			"strandline up",
			"echo hello | strandline append orders --ack shared",
			"strandline cat orders",
			"strandline status",
		},
		"up": {
			"strandline up",
			"strandline up --dir ./data --shards 8 --http 127.0.0.1:9420",
		},
		"writer": {
			"strandline writer --dir w0 --catalog postgres://db/logs --store standard=s3://logs",
			"strandline writer --config strandline.yaml --dir ./w1 --shard-index 1 --shard-count 3",
		},
		"auditor": {
			"strandline auditor --catalog postgres://db/logs --store standard=s3://logs/prod",
			"strandline auditor --once --dry-run",
			"strandline auditor --once --settle-age 0",
		},
		"reader": {
			"strandline reader --http 127.0.0.1:8421",
			"strandline reader --catalog postgres://db/logs --store standard=s3://logs/prod",
		},
		"backup": {"strandline backup run --to s3://vault/prod --every 1m"},
		"backup undelete": {
			"strandline backup undelete s3://vault/prod --at 2h --topic pay --bootstrap-server 127.0.0.1:9092",
			"strandline backup undelete s3://vault/prod --at 2h --stream audit --as audit-copy",
			"strandline backup undelete s3://vault/prod --at 2h --prefix jobs/",
		},
		"backup run": {
			"strandline backup run --to file:///mnt/vault",
			"strandline backup run --store standard=s3://logs/prod --to s3://vault/prod --every 1m",
		},
		"cache": {"strandline cache --cache-dir ./cache --cache-bytes 50GiB --store standard=s3://logs/prod"},
		"append": {
			"echo hello | strandline append orders --ack shared",
			"strandline append --key-field tenant < events.ndjson",
			"strandline append events --file export.json.gz --format json --time-field meta.time",
			"echo paid | strandline append orders --if-last e1.t1.7",
			"strandline append orders --producer import --sequence 1 < orders.txt",
		},
		"cat": {
			"strandline cat orders",
			"strandline cat orders --from 100 --to 200 --ndjson",
			"strandline cat orders --after e1.t3.4711 --ndjson",
			"strandline cat topics/orders/0 --offset 4000 --limit 100",
			"strandline cat orders --since 7d --until 1d --limit 100",
			"strandline cat --prefix logs/ --since 1h --ndjson",
			"strandline cat orders --no-catalog",
			"strandline cat orders --since 10m --follow --server http://127.0.0.1:8420",
		},
		"tail": {
			"strandline tail orders -n 100",
			"strandline tail -f --prefix wf/",
			"strandline tail -f orders --server http://127.0.0.1:8420 --owner",
		},
		"export": {
			"strandline export --prefix logs/ --to out/",
			"strandline export --topic orders --to s3://lake/orders",
			"strandline export --prefix logs/ --to s3://lake/logs --part 2/8 --format ndjson",
		},
		"scan": {
			"strandline scan 0",
			"strandline scan 0 --from 100 --follow",
		},
		"du": {"strandline du", "strandline du logs/ --depth 2", "strandline du --depth 0 --json"},
		"streams": {
			"strandline streams",
			"strandline streams --long",
			"strandline streams --all",
			"strandline streams --prefix tenant- --live --json",
		},
		"trim": {"strandline trim orders 100", "strandline trim orders --before 30d"},
		"erase": {
			"strandline erase --prefix events/ --where customer.id=42 --reference T-81",
			"strandline erase --stream audit --contains alice@example.com --dry-run",
			"strandline erase --topic clicks --key 42",
			"strandline erase --prefix events/ --where-file customer.id=ids.txt --yes",
		},
		"rm": {
			"strandline rm orders",
			"strandline rm orders --purge",
			"strandline rm --prefix test/",
		},
		"topics":          {"strandline topics create orders --partitions 8", "strandline topics list"},
		"topics create":   {"strandline topics create orders", "strandline topics create clicks --partitions 16 --age 7d"},
		"topics list":     {"strandline topics list"},
		"topics describe": {"strandline topics describe orders"},
		"topics alter":    {"strandline topics alter prices --set cleanup.policy=compact", "strandline topics alter orders --partitions 16 --reset retention.ms"},
		"topics delete":   {"strandline topics delete orders"},
		"topics import": {
			"strandline topics import --from kafka.properties --to strandline.properties --dry-run",
			"strandline topics import --from kafka.properties --to strandline.properties",
			"strandline topics import --from kafka.properties --to strandline.properties --finish orders",
			"strandline topics import --from kafka.properties --to strandline.properties --verify",
			"strandline topics import --to strandline.properties --abandon clicks",
		},

		"groups":          {"strandline groups", "strandline groups describe billing"},
		"groups list":     {"strandline groups list"},
		"groups describe": {"strandline groups describe billing"},
		"groups reset":    {"strandline groups reset billing --to-datetime 2h --dry-run", "strandline groups reset billing --topic orders:3 --to-offset 1042"},
		"groups delete":   {"strandline groups delete billing"},

		"transactions":          {"strandline transactions list"},
		"transactions list":     {"strandline transactions list"},
		"transactions describe": {"strandline transactions describe payments-1"},
		"transactions abort":    {"strandline transactions abort payments-1"},

		"retention": {"strandline retention set logs/ --age 7d", "strandline retention ls"},
		"retention set": {
			"strandline retention set logs/ --age 7d --dry-run",
			"strandline retention set logs/audit/ --age 1y",
			"strandline retention set logs/legal/ --age forever",
			"strandline retention set wf/ --idle 7d",
		},
		"retention confirm":   {"strandline retention confirm"},
		"retention ls":        {"strandline retention ls"},
		"retention protect":   {"strandline retention protect logs/audit/", "strandline retention protect"},
		"retention unprotect": {"strandline retention unprotect logs/audit/"},
		"retention rm":        {"strandline retention rm logs/audit/"},
		"consume": {
			"strandline consume orders --name billing --limit 100",
			"strandline consume --prefix wf/ --name engine --follow",
			"strandline consume orders --name billing --follow --server http://127.0.0.1:8420",
		},
		"cursors":       {"strandline cursors ls", "strandline cursors reset orders billing"},
		"cursors ls":    {"strandline cursors ls", "strandline cursors ls orders --json"},
		"cursors reset": {"strandline cursors reset orders billing", "strandline cursors reset orders billing --to end", "strandline cursors reset --prefix wf/ engine"},
		"cursors rm":    {"strandline cursors rm orders billing", "strandline cursors rm --prefix wf/ engine"},
		"consumers": {
			"strandline consumers pull 0 billing",
			"strandline consumers ack 0 billing 100",
		},
		"consumers ls": {"strandline consumers ls 0"},
		"consumers create": {
			"strandline consumers create 0 billing",
			"strandline consumers create 0 search --after 100",
		},
		"consumers pull": {
			"strandline consumers pull 0 billing --limit 100",
			"strandline consumers pull 0 billing --epoch 1 --json",
		},
		"consumers ack": {"strandline consumers ack 0 billing e1.t1.100"},
		"consumers rm":  {"strandline consumers rm 0 billing"},
		"status": {
			"strandline status",
			"strandline status --dir ./data --verbose",
			"strandline status --server https://logs.example.com --token-from ./token",
			"strandline status --catalog postgres://db/logs --store standard=s3://logs/prod",
		},
		"ready": {"strandline ready --server http://127.0.0.1:8420"},
		"topology": {
			"strandline topology show",
			"strandline topology set --shards 8",
		},
		"topology show": {"strandline topology show"},
		"topology set": {
			"strandline topology set --shards 8 --dry-run",
			"strandline topology set --retention interest --retain-age 168h",
			"strandline topology set --retention keep",
		},
		"mirror": {
			"strandline mirror status",
			"strandline mirror enable --config strandline.yaml",
		},
		"mirror enable":  {"strandline mirror enable --config strandline.yaml --yes"},
		"mirror disable": {"strandline mirror disable --config strandline.yaml --yes"},
		"mirror status":  {"strandline mirror status --config strandline.yaml"},
		"upgrade":        {"strandline upgrade --config strandline.yaml --yes"},
		"catalog-failover": {
			"strandline catalog-failover",
			"strandline catalog-failover lossless --config strandline.yaml --yes",
		},
		"min-ack": {
			"strandline min-ack",
			"strandline min-ack mirrored --config strandline.yaml --yes",
		},
		"grace": {
			"strandline grace",
			"strandline grace --read-grace 30m --orphan-grace 2h",
		},
		"config": {
			"strandline config writer",
			"strandline config --config strandline.yaml --check",
			"strandline config writer --check -- --shards 0-3",
		},
		"token":      {"strandline token new ingest --scopes append"},
		"token new":  {"strandline token new app --scopes append,read"},
		"token hash": {"strandline token hash app --scopes read < token.txt"},
		"fsck": {
			"strandline fsck",
			"strandline fsck --deep --sample 10",
			"strandline fsck --no-catalog",
		},
		"events": {
			"strandline events --limit 20",
			"strandline events --before 4711 --json",
		},
		"explain": {
			"strandline explain orders last --read",
			`strandline explain "$KEY"`,
		},
		"backup list": {"strandline backup list s3://vault/prod"},
		"backup verify": {
			"strandline backup verify s3://vault/prod",
			"strandline backup verify s3://vault/prod --at 2h --deep",
		},
		"backup prune": {
			"strandline backup prune s3://vault/prod --keep 7d --dry-run",
			"strandline backup prune s3://vault/prod --keep 7d",
		},
		"backup restore": {
			"strandline backup restore s3://vault/prod --store standard=s3://new --catalog postgres://db/new",
			"strandline backup restore s3://vault/prod --at 2h --dir ./restored",
		},
		"rebuild": {
			`strandline rebuild --dry-run`,
			`strandline rebuild --dir strandline-data --yes`,
		},
		"accept-loss": {
			`strandline accept-loss "$KEY" orders --dry-run`,
			`strandline accept-loss "$KEY" orders --yes`,
			"strandline accept-loss --mirror --dry-run",
		},
		"migrate-bucket": {"strandline migrate-bucket --live --to s3://logs/prod", "strandline migrate-bucket --to s3://logs/prod"},
		"doctor":         {"strandline doctor --store standard=s3://logs/prod"},
		"inspect": {
			`strandline inspect "$KEY"`,
			"strandline inspect ./downloaded-object --list 100",
		},
		"salvage": {
			"strandline salvage --all --dry-run",
			"strandline salvage --all --dir ./w0 --config strandline.yaml",
		},
		"quarantine":    {"strandline quarantine ls --dir ./w0"},
		"quarantine ls": {"strandline quarantine ls --dir ./w0"},
		"quarantine dismiss": {
			`strandline quarantine dismiss "$WRITER"`,
		},
		"quarantine rm": {
			`strandline quarantine rm "$NAME" --dir ./w0 --dry-run`,
			`strandline quarantine rm "$NAME" --dir ./w0 --yes`,
		},
		"drive":           {"strandline drive recovery --dir ./selftest"},
		"drive recovery":  {"strandline drive recovery --dir ./selftest --events 1000"},
		"drive affinity":  {"strandline drive affinity --dir ./selftest --shards 4"},
		"drive shared":    {"strandline drive shared --dir ./selftest"},
		"drive gc":        {"strandline drive gc --dir ./selftest"},
		"drive shared-gc": {"strandline drive shared-gc --dir ./selftest"},
		"bench":           {"strandline bench catalog --quick"},
		"bench store":     {"strandline bench store --store s3://logs/bench --quick"},
		"bench catalog": {
			"strandline bench catalog --quick",
			"strandline bench catalog --catalog postgres://db/logs --only postgres",
		},
		"bench auditor": {"strandline bench auditor --store s3://logs/bench --quick"},
		"completion": {
			"strandline completion bash > ~/.local/share/bash-completion/completions/strandline",
			`strandline completion zsh > "${fpath[1]}/_strandline"`,
			"strandline completion fish > ~/.config/fish/completions/strandline.fish",
		},
	}
}
