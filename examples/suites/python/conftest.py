import pytest
from settings import db


@pytest.fixture(autouse=True)
def empty_database():
    db.flushdb()
