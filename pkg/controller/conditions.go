package controller

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// maxMessageBytes bounds the message of a condition.
const maxMessageBytes = 2048

func newCondition(kind string, isTrue bool, reason, message string) metav1.Condition {
	status := metav1.ConditionFalse
	if isTrue {
		status = metav1.ConditionTrue
	}
	return metav1.Condition{Type: kind, Status: status, Reason: reason, Message: message}
}
