{{- /* These templates print nothing.  They refuse a change that would cost the cluster its quorum. */}}

{{- /*
The controller replaces the pods from the highest number down, and waits only for those that it has replaced.
So it would stop a ready pod while one with a lower number is down.  If only the last pods are down, as after
an update with a mistake, it begins with those, and the correction is safe.

The override names a revision, so that --reuse-values does not carry it into later upgrades.
*/}}
{{- define "pg-quorum.checkPods" -}}
{{- $name := include "pg-quorum.name" . }}
{{- if and .Release.IsUpgrade (ne (int .Values.forceRevision) .Release.Revision) }}
{{- $down := list }}
{{- range until (lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int) }}
{{- $podName := print $name "-" . }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace $podName }}
{{- $isReady := false }}
{{- range dig "status" "conditions" list $pod }}
{{- if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = true }}{{ end }}
{{- end }}
{{- if or (not $isReady) (dig "metadata" "deletionTimestamp" "" $pod) }}
{{- $down = append $down $podName }}
{{- else if $down }}
{{- fail (print "the upgrade could stop " $podName " while other pods are not ready: " (join ", " $down) ". "
    "Repair those first. To upgrade at the risk of an outage, add --set forceRevision=" $.Release.Revision) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
Takes the kind of a backup and its schedule, which has five fields by values.schema.json.  The container "backup"
exits if class Schedule in deploy/image/pg-quorum-backup rejects it, and that makes the pod unready.
*/}}
{{- define "pg-quorum.checkSchedule" -}}
{{- $prefix := printf "backup.schedule.%s %q" (first .) (last .) }}
{{- $fields := regexSplit " +" (last .) -1 }}
{{- $chosen := dict }}
{{- range $position, $limits := list (list "minute" 0 59) (list "hour" 0 23) (list "day" 1 31) (list "month" 1 12)
    (list "weekday" 0 7) }}
{{- $unit := first $limits }}
{{- $lowest := index $limits 1 }}
{{- $highest := last $limits }}
{{- range splitList "," (index $fields $position) }}
{{- $parts := splitList "/" . }}
{{- $span := first $parts | replace "*" (printf "%d-%d" $lowest $highest) | splitList "-" }}
{{- $hasStep := gt (len $parts) 1 }}
{{- $begin := atoi (first $span) }}
{{- $end := ternary $highest (atoi (last $span)) (and $hasStep (eq (len $span) 1)) }}
{{- $step := ternary (atoi (last $parts)) 1 $hasStep }}
{{- if not (and (regexMatch "^([*]|[0-9]+(-[0-9]+)?)(/[0-9]{1,9})?$" .)
    (le $lowest $begin) (le $begin $end) (le $end $highest) (ge $step 1)) }}
{{- fail (printf "%s has the invalid %s %q; the range is %d-%d" $prefix $unit . $lowest $highest) }}
{{- end }}
{{- $_ := untilStep $begin (add1 $end | int) $step | concat (get $chosen $unit | default list) | set $chosen $unit }}
{{- end }}
{{- end }}

{{- /* If both kinds of day are restricted, cron takes either.  Otherwise a month must have the day. */}}
{{- $hasDay := not (or (hasPrefix "*" (index $fields 2)) (hasPrefix "*" (index $fields 4))) }}
{{- range $month := $chosen.month }}
{{- range $chosen.day }}
{{- if le . (index (list 31 29 31 30 31 30 31 31 30 31 30 31) (sub $month 1)) }}{{ $hasDay = true }}{{ end }}
{{- end }}
{{- end }}
{{- if not $hasDay }}{{ fail (print $prefix " matches no date") }}{{ end }}
{{- end }}
