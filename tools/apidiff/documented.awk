# Reads documented.txt, and then prints the lines of apidiff's report that concern the API in it.
NR == FNR {
	if ($0 ~ /^(#|$)/) next
	packages[$1]
	for (i = 2; i <= NF; i++) names[$1, $i]
	next
}

# "- package MODULE/client: removed"
$2 == "package" {
	path = substr($3, length(module) + 2)
	sub(/:$/, "", path)
	if ((path == "" ? "." : path) in packages) print
	next
}

# "- ./client.(*Client).Append: removed". The root package's names have no path.
{
	name = $2
	sub(/[:,]$/, "", name)
	path = "."
	if (match(name, /^\.\/[^.]*\./)) {
		path = substr(name, 3, RLENGTH - 3)
		name = substr(name, RLENGTH + 1)
	}
	type = name
	sub(/\..*/, "", type)
	gsub(/[(*)]/, "", type)
	# An internal type is reported only if a public package exposes it.
	if (path ~ /(^|\/)internal\//) print
	else if ((path, "*") in names || (path, name) in names || (path, type) in names) print
}
