package status

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// MaxMessageBytes bounds the message of a condition.
const MaxMessageBytes = 2048

// NewCondition returns a condition that is True or False.
func NewCondition(kind string, isTrue bool, reason, message string) metav1.Condition {
	status := metav1.ConditionFalse
	if isTrue {
		status = metav1.ConditionTrue
	}
	return metav1.Condition{Type: kind, Status: status, Reason: reason, Message: message}
}
