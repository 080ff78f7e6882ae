# Lists the requests that may be behind one ChangeRecord, from a kube-apiserver audit log that was
# written with policy.yaml:
#
#   jq -nr --slurpfile record record.json -f writers.jq audit.log
#
# These are the successful writes to the record's objects, and the sessions in its pod, during the
# 120 seconds before the record. Change that with --argjson window SECONDS. The output is
# tab-separated, newest first. The exit code is 2 if nobody is found.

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

# A Weakened record has names such as "shop" and "httproute:shop". The name "*" stands for the template's defaults.
def weakened($status):
  $status.reported.weakened[]?
  | (.name | split(":")) as $parts
  | if .name == "*" then {kind: "HAProxyTemplateConfig", namespace: $status.link.namespace, name: $status.template.name}
    else {
      kind: (if $parts[1] then $parts[0] | rtrimstr("route") | ascii_upcase + "Route" else "Ingress" end),
      namespace: $status.reported.namespace,
      name: $parts[-1]
    } end;

def fail: "\(.)\n" | halt_error(2);

($record[0].status // ("The record has no status. Pass one ChangeRecord, and not a list." | fail)) as $status
| ($status.time | seconds) as $to
| (([$to, ($status.reported.time // empty | seconds)] | min) - ($ARGS.named.window // 120)) as $from
| [$status.reported.causes[]?, weakened($status), ($status.object // empty | .namespace //= $status.link.namespace)] as $objects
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
| if $objects == [] then "The record names no object, so it has no writers." | fail
  elif . == [] then
    "Found no write to the record's objects from \($from | todate) to \($to | todate). Check that the log covers this period"
    + " on every kube-apiserver, and that its policy has the rules of policy.yaml. Search further back with --argjson window SECONDS."
    | fail
  else "TIME\tUSER\tAS\tVERB\tOBJECT", (unique | reverse[] | .[0] |= .[:19] + "Z" | @tsv)
  end
