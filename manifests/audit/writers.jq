# Lists the requests that may be behind one ChangeRecord, from a kube-apiserver audit log that was
# written with policy.yaml:
#
#   jq -nr --slurpfile record record.json -f writers.jq audit.log
#
# These are the successful writes to the record's objects, and the sessions in its pod, during the
# 120 seconds before the record. Change that with --argjson window SECONDS. The output is
# tab-separated, newest first.

def seconds: .[:19] + "Z" | fromdate;

# The allowed difference between the clocks of kube-apiserver and the recorder, in seconds.
def skew: 1;

def modifies:
  if .objectRef.subresource | IN("exec", "attach") then true
  else
    (.verb | IN("create", "update", "patch", "delete", "deletecollection"))
    and (.objectRef.subresource != "status" or .objectRef.resource == "haproxycfgs")
    and (.requestURI | test("[?&]dryRun=All(&|$)") | not)
  end;

def plurals: ascii_downcase | ., . + "s", . + "es", sub("y$"; "ies");

# A request has no name if it deletes a collection or uses generateName.
def targets($object):
  (.resource | IN($object.kind | plurals))
  and (.name // $object.name) == $object.name
  and ($object.namespace // .namespace) == .namespace;

$record[0].status as $status
| ($status.time | seconds) as $to
| (([$to, ($status.reported.time // empty | seconds)] | min) - ($ARGS.named.window // 120)) as $from
| [$status.reported.causes[]?, ($status.object // empty | .namespace //= $status.link.namespace)] as $objects
| [
    inputs
    | select(.objectRef and .responseStatus and .responseStatus.code < 300 and modifies)
    | select(.requestReceivedTimestamp | seconds | . >= $from and . <= $to + skew)
    | $objects[] as $object
    | select(.objectRef | targets($object))
    | [
        .requestReceivedTimestamp,
        .user.username,
        .impersonatedUser.username // "-",
        ([.verb, .objectRef.subresource // empty] | join("/")),
        "\($object.kind) \([$object.namespace // empty, $object.name] | join("/"))"
      ]
  ]
| "TIME\tUSER\tAS\tVERB\tOBJECT", (unique | reverse[] | .[0] |= .[:19] + "Z" | @tsv)
