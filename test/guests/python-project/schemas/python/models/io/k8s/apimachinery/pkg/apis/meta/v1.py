from __future__ import annotations

from pydantic import AwareDatetime, BaseModel, RootModel


class Time(RootModel[AwareDatetime]):
    root: AwareDatetime


class ObjectMeta(BaseModel):
    creationTimestamp: Time | None = None
    labels: dict[str, str] | None = None
    name: str | None = None
