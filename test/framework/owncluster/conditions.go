package owncluster

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Condition returns the condition of a type. If there is none, the result has the status "absent".
func Condition(conditions []metav1.Condition, kind string) metav1.Condition {
	if found := meta.FindStatusCondition(conditions, kind); found != nil {
		return *found
	}
	return metav1.Condition{Type: kind, Status: "absent"}
}

// CheckCondition returns an error unless a condition has the status.
func CheckCondition(conditions []metav1.Condition, kind string, status metav1.ConditionStatus) error {
	if found := Condition(conditions, kind); found.Status != status {
		return fmt.Errorf("%s, want %s", describe(found), status)
	}
	return nil
}

// CheckReason returns an error unless a condition has the status and the reason, and its message contains all substrings.
func CheckReason(conditions []metav1.Condition, kind string, status metav1.ConditionStatus, reason string, substrings ...string) error {
	found := Condition(conditions, kind)
	if found.Status != status || found.Reason != reason {
		return fmt.Errorf("%s, want %s with %s", describe(found), status, reason)
	}

	for _, substring := range substrings {
		if !strings.Contains(found.Message, substring) {
			return fmt.Errorf("%s, want a message with %q", describe(found), substring)
		}
	}
	return nil
}

func describe(c metav1.Condition) string {
	return fmt.Sprintf("condition %s is %s (%s: %s)", c.Type, c.Status, c.Reason, c.Message)
}
