# Lists who requested the configuration or the Secrets of one namespace, from a kube-apiserver audit
# log that was written with policy.yaml:
#
#   jq -nr --arg namespace edge -f readers.jq audit.log
#
# Requests across all namespaces are included. The output is tab-separated.

def exposes_content:
  .apiGroup == "haproxy-haptic.org"
  or (.apiGroup == "retained.haproxy-haptic.org" and (.subresource | IN("config", "content")))
  or ((.apiGroup // "") == "" and .resource == "secrets");

# A watch is logged when it starts and again when it ends. Count the start, so that open watches
# are included.
def counts:
  if .verb == "watch" then .stage == "ResponseStarted" else .stage == "ResponseComplete" end;

def result:
  if . == 401 or . == 403 then "denied" elif . < 400 then "allowed" else "failed" end;

def row:
  [
    .user.username // "-",
    .impersonatedUser.username // "-",
    .verb,
    ([.objectRef.resource, .objectRef.subresource // empty] | join("/")),
    (.responseStatus.code | result)
  ] | @tsv;

reduce (
  inputs
  | select(counts and (.objectRef // {} | exposes_content and (.namespace // $namespace) == $namespace))
) as $entry ({};
  .[$entry | row] |= {count: (.count + 1), last: ([.last, $entry.requestReceivedTimestamp] | max)}
)
| "USER\tAS\tVERB\tRESOURCE\tRESULT\tCOUNT\tLAST",
  (to_entries | sort_by(.key)[] | "\(.key)\t\(.value.count)\t\(.value.last[:19])Z")
