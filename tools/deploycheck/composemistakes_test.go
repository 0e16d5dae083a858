package deploycheck

// composeMistakes were each tried: none of them may pass.
func composeMistakes() []mutation {
	var out []mutation
	for _, m := range [][3]string{
		// Compose's own schema and references.
		{"stop_grace_period: 10s", "stop_grace_time: 10s", "stop_grace_time"},
		{"interval: 5s", "interval: soon", "interval"},
		{"name: strandline\n", "name: strandline\nname: again\n", "name"},
		{"condition: service_healthy", "condition: service_well", "condition"},
		{"postgres: {condition", "postgress: {condition", "postgress"},
		{`volumes: ["seaweedfs:/data"]`, `volumes: ["mini:/data"]`, "mini"},
		{"  bucket:\n", "  bucket:\n    depends_on: {auditor: {condition: service_healthy}}\n", "depends_on"},
		{"POSTGRES_DB: strandline", "POSTGRES_DB: $NAME", "$NAME is empty"},
		{"POSTGRES_DB: strandline", "POSTGRES_DB: ${NAME", "invalid interpolation format"},
		// What is waited for.
		{`test: ["CMD", "pg_isready"`, `test: ["NONE"] #`, "asks nothing"},
		{"    healthcheck:\n      test: [\"CMD\", \"curl\", \"-sf\", \"http://127.0.0.1:8333/healthz\"]\n      interval: 5s\n      timeout: 5s\n      retries: 20\n", "", "seaweedfs is healthy, which has no health check"},
		{"restart: on-failure:3", "restart: always", "bucket ends, which is started again"},
		{"bucket: {condition: service_completed_successfully}", "bucket: {condition: service_started}", "only waits"},
		{"    bucket: {condition: service_completed_successfully}\n", "", "does not wait for seaweedfs"},
		{"postgres: {condition: service_healthy}", "seaweedfs: {condition: service_healthy}", "does not wait for postgres"},
		// Images, ports, volumes.
		{"postgres:15.14-bookworm", "postgres", "is not pinned"},
		{"build: tools/seaweedfs", "build: tools/mini", "has no Dockerfile"},
		{`"127.0.0.1:8423:8420"`, `"8423:8420"`, "beyond this machine"},
		{`"127.0.0.1:8423:8420"`, `"127.0.0.1:8423:8421"`, "publishes 8421"},
		{"  postgres: {}\n", "  postgres: {}\n  spare: {}\n", "volume spare is mounted nowhere"},
		{`"127.0.0.1:8420:8420"`, `"127.0.0.1:8431-8446:8420"`, "is not fixed"},
		{"file: deploy/compose/nginx.conf", "file: deploy/nginx.conf", "config nginx has no file"},
		{`"access:/etc/strandline:ro"`, `"access:/etc/other:ro"`, "is not mounted"},
		{`"access:/etc/strandline:ro"`, `"access:/etc/strandline"`, "would share the volume"},
		{"STRANDLINE_TOKEN_FROM: /etc/strandline/token", "STRANDLINE_TOKEN: a-token-that-everyone-can-read", "is published"},
		{"    token: {condition: service_completed_successfully}\n", "", "does not wait for token"},
		{"aliases: [writers]", "aliases: [writer]", "nginx does not find it"},
		// Each writer gets its disk back.
		{`"writer-1:/var/lib/strandline"`, `"writer-0:/var/lib/strandline"`, "would share the volume"},
		{`"writer-1:/var/lib/strandline"`, `"/var/lib/strandline"`, "writer-1: the volume at /var/lib/strandline is anonymous"},
		{`"writer-1:/var/lib/strandline"`, `"writer-1:/var/lib/other"`, "writer-1: its image's VOLUME"},
		{"STRANDLINE_DIR: /var/lib/strandline", "STRANDLINE_DIR: /var/lib/other", "is on no volume"},
		{"  tmpfs: []\n", "", "already mounted"},
		{"  tmpfs: []\n", "  tmpfs: []\n  deploy: {replicas: 2}\n", "replicas would share"},
		{`tmpfs: ["/var/lib/strandline"]`, `tmpfs: ["/tmp"]`, "auditor: its image's VOLUME"},
		{"postgres:/var/lib/postgresql/data", "postgres:/var/lib/postgresql", "postgres: its image's VOLUME"},
		{"image: nginx:", "image: caddy:", "list the volumes of the image caddy"},
		// Every service restarts.
		{"restart: unless-stopped", "restart: on-failure", "writer-0: does not restart"},
		{"seaweedfs:/data\"]\n    restart: unless-stopped\n", "seaweedfs:/data\"]\n", "seaweedfs: does not restart"},
		{"postgresql/data\"]\n    restart: unless-stopped\n", "postgresql/data\"]\n", "postgres: does not restart"},
		{"8420:8420\"]\n    restart: unless-stopped\n", "8420:8420\"]\n    deploy: {restart_policy: {condition: none}}\n    restart: always\n", "nginx: does not restart"},
		{"restart: on-failure:3", `restart: "no"`, "bucket: does not restart"},
		// What starts the product.
		{`["writer",`, `["writer", "--shard=auto",`, "unknown flag"},
		{`["writer",`, `["writer", "--shards=0-3",`, "remove --shards"},
		{"--advertise=http://writer-1:", "--advertise=http://writer-0:", "--advertise is"},
		{`command: ["auditor"]`, `command: ["audit"]`, "no command strandline audit"},
		{"STRANDLINE_HTTP: ", "STRANDLINE_HTP: ", "STRANDLINE_HTP"},
		{"AWS_ACCESS_KEY_ID: ", "AWS_ACCES_KEY_ID: ", "nothing reads the variable AWS_ACCES_KEY_ID"},
		{`STRANDLINE_ALLOW_REMOTE: "true"`, `STRANDLINE_ALLOW_REMOTE: "yes please"`, "STRANDLINE_ALLOW_REMOTE"},
		{`    STRANDLINE_ALLOW_REMOTE: "true"` + "\n", "", "--http"},
		{"STRANDLINE_HTTP: 0.0.0.0:8420", "STRANDLINE_HTTP: 127.0.0.1:8420", "not reached from outside"},
		{"http://seaweedfs:8333", "http://mini:8333", "mini is no service"},
		{"@postgres:5432", "@database:5432", "database is no service"},
		{"PGPASSWORD: strandline-catalog", "PGPASSWORD: other", "POSTGRES_PASSWORD"},
		{"AWS_SECRET_ACCESS_KEY: strandline-secret", "AWS_SECRET_ACCESS_KEY: other", "AWS_SECRET_ACCESS_KEY"},
		{"stop_grace_period: 10s", "stop_grace_period: 5s", "is killed after 5s"},
		{`    command: ["auditor"]`, `    entrypoint: ["/bin/strandline"]` + "\n" + `    command: ["auditor"]`, "instead of the image's"},
		// Its health.
		{`"/strandline", "ready"]`, `"/strandline", "status"]`, "`strandline ready`"},
		{`"/strandline", "ready"]`, `"/strandline", "ready", "--tiemout=1s"]`, "unknown flag"},
		{`"/strandline", "ready"]`, `"/strandline", "ready", "--server=http://127.0.0.1:8421"]`, "health is asked of"},
		{"timeout: 6s", "timeout: 5s", "health check is ended after 5s"},
	} {
		out = append(out, mutation{composeFile, m[0], m[1], m[2]})
	}
	return out
}
