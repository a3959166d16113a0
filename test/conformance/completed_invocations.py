"""A pytest plugin. BioBlend 1.0 and its tests predate Galaxy 26, and wait for ever unless a finished invocation is "scheduled"."""

from bioblend.galaxy.client import Client

get = Client._get


def get_with_former_state(self, *args, **kwargs):
    response = get(self, *args, **kwargs)
    for item in response if isinstance(response, list) else [response]:
        if isinstance(item, dict) and (item.get("model_class"), item.get("state")) == ("WorkflowInvocation", "completed"):
            item["state"] = "scheduled"
    return response


Client._get = get_with_former_state
